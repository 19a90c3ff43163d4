// Plays an operator who restarts nodes at other addresses, as docs/operating/running.md tells him to: one node, some or
// all at once.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "test/sim/sim_node.h"

namespace cairn::sim {

class AddressChanges {
 public:
  AddressChanges(World& world, Network& network, std::vector<std::unique_ptr<SimMachine>>& machines)
      : world_(world), network_(network), machines_(machines) {}

  void start();
  void stop() { *running_ = false; }
  void process_ends(const SimMachine& machine);
  // Empty: every node has the addresses of all nodes in its rows of group 0, and hears all of them.
  std::string unrest() const;
  const std::map<std::string, uint64_t>& counts() const { return counts_; }
  const std::vector<std::string>& problems() const { return problems_; }

 private:
  void next();
  void watch();
  void change();
  void give_addresses(const std::vector<SimMachine*>& moving);
  void start_soon(SimMachine& machine);
  std::string unrest_of(SimMachine& machine) const;

  World& world_;
  Network& network_;
  std::vector<std::unique_ptr<SimMachine>>& machines_;
  std::shared_ptr<bool> running_ = std::make_shared<bool>(true);
  Duration mean_gap_ = kSecond;
  size_t founders_ = 0;  // the first machines, which are members for sure
  // There was no unrest among so many of the first machines since the last change. 0: that change is still under way.
  size_t settled_ = 0;
  uint64_t addresses_made_ = 0;
  std::map<const SimMachine*, std::string> former_;  // the address that a founder had before its present one
  std::map<std::string, uint64_t> counts_;
  std::vector<std::string> problems_;
};

}  // namespace cairn::sim
