// Plays an operator who moves prefixes and converts keyspaces, one job after another, while clients use the keys.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "server/cluster/state/key_move.h"
#include "test/sim/client.h"

namespace cairn::sim {

class KeyMoveOrders {
 public:
  KeyMoveOrders(World& world, std::vector<std::unique_ptr<SimMachine>>& machines)
      : world_(world), machines_(machines) {}

  // Without prefixes, it only converts.
  void start(std::vector<std::string> prefixes);
  void stop() { is_stopped_ = true; }
  // Notes the stages and results that the machine has learned. Call it after each turn.
  void observe(SimMachine& machine);
  void process_ends(SimMachine& machine);
  // Checks after the healing that no keyspace has any of the keys that have left it.
  void look_for_old_keys();

  const std::vector<std::string>& problems() const { return problems_; }
  const std::map<std::string, uint64_t>& counts() const { return counts_; }

 private:
  void schedule_next_order();
  void give_order(server::Node& node);
  server::KeyspaceRecord draw_keyspace(std::string name);
  server::KeyspaceRecord draw_handover(const server::Directory& directory, const std::vector<std::string>& names);

  World& world_;
  std::vector<std::unique_ptr<SimMachine>>& machines_;
  SeededRandom random_ = world_.generator("key moves");
  std::vector<std::string> prefixes_;
  bool is_stopped_ = false;
  uint64_t last_ended_ = 0;  // The serial number of the newest job whose result is noted.
  std::vector<std::string> problems_;
  std::map<std::string, uint64_t> counts_;
};

}  // namespace cairn::sim
