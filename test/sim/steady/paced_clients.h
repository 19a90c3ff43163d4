// Clients that send at a steady rate, whether or not their earlier commands have been answered.
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "test/sim/harness/connection.h"

namespace cairn::sim::steady {

struct LoadShape {
  std::vector<uint64_t>
      weights;  // The nodes get the commands in this proportion. Empty: the clients go by the slot map.
  uint64_t commands_per_s = 0;
  double crossing = 0;  // This share of the commands uses two slots.
  size_t workers = 0;   // So many clients wait at two queues, and a few commands are jobs for them.
};

// An error reply is a Violation, unless it redirects a cluster client.
class PacedClients {
 public:
  PacedClients(Cluster& cluster, uint32_t keyspace_number, LoadShape shape);

  void run_for(Duration time);
  uint64_t finish();  // Waits for all replies but those of the workers, and returns the number of commands.

 private:
  struct Client {
    std::unique_ptr<Connection> connection;
    uint64_t open = 0;
  };
  Client connect(size_t node, uint32_t keyspace_number);
  size_t draw_node(const std::string& key);
  void send_one();
  void receive(Client& client);

  Cluster& cluster_;
  const LoadShape shape_;
  std::vector<Client> clients_;  // There is one for each node.
  std::vector<Client> workers_;
  uint64_t sent_ = 0;
};

}  // namespace cairn::sim::steady
