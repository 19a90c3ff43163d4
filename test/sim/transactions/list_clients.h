// Clients that append unique numbers to lists and read them: by single commands, EXEC and scripts, alone and in
// pipelines. They keep the history for check_lists().
#pragma once

#include <array>
#include <map>
#include <set>
#include <string>

#include "test/sim/transactions/history.h"
#include "test/sim/transactions/requests.h"

namespace cairn::sim::transactions {

class ListClients {
 public:
  ListClients(World& world, Requests& requests);

  void act(SimClient& client);              // sends a pipeline, perhaps behind one that has no replies yet
  bool read_everything(SimClient& client);  // false: it has no connection
  const History& history() const { return history_; }

 private:
  static constexpr size_t kGroups = 4, kListsOfGroup = 3;
  struct List {
    uint64_t number = 0;
    uint64_t appends = 0;
  };
  struct Connection {
    uint64_t number = 0;
    bool read_only = false;
    size_t waiting = 0;  // transactions without a reply
  };

  bool connect(SimClient& client);
  Step draw_step(uint64_t group);
  void send_drawn(SimClient& client, uint64_t group);
  Requests::Done begin(SimClient& client, const std::vector<Step>& steps, std::string form);
  void finish(size_t index, Outcome outcome, std::string_view reply);

  World& world_;
  Requests& requests_;
  const uint64_t appends_max_;  // then a new list takes over, so that reads stay short
  const double read_only_;      // the share of connections that send READONLY
  std::array<std::array<List, kListsOfGroup>, kGroups> lists_;
  std::set<std::string> keys_;
  std::map<const SimClient*, Connection> connections_;
  uint64_t last_element_ = 0, last_connection_ = 0;
  History history_;
};

}  // namespace cairn::sim::transactions
