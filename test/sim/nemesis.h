// Injects faults: a seed draws a subset of the kinds (swarm), then a rate for each. Numbers are those of the fault
// catalogue in docs/internals/simulation.md.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "test/sim/life.h"
#include "test/sim/sim_node.h"

namespace cairn::sim {

class Nemesis {
 public:
  Nemesis(World& world, Network& network, std::vector<std::unique_ptr<SimMachine>>& machines, const std::string& mode,
          const std::vector<std::string>& spared,  // names of faults that never fire
          const LifeOptions& options);
  void start();
  void stop() { *running_ = false; }
  void vote_left(SimMachine& machine);  // a vote has left it
  uint64_t faults() const { return count_; }
  const std::map<std::string, uint64_t>& fired() const { return fired_; }
  const std::vector<std::string>& problems() const { return problems_; }

 private:
  struct Kind {
    std::string name;
    std::string group;
    std::function<bool()> inject;  // false: not possible now
  };
  void next();
  void hit(const std::string& name) {
    ++fired_[name];
    ++count_;
    world_.trace(name);
  }
  SimMachine& any();
  SimMachine* any_running();
  SimMachine* leader_machine();  // leads some range
  void revive(SimMachine& machine, Duration after);
  void power_loss(SimMachine& machine);
  bool damage_log_while_another_lags(bool (SimMachine::*spoil)());
  bool garble_all_logs();
  bool pause_by_host(bool hidden);
  void cut_both(const std::string& a, const std::string& b);
  void for_a_while(Duration mean, Task undo);
  std::vector<Kind> all_kinds();

  World& world_;
  Network& network_;
  std::vector<std::unique_ptr<SimMachine>>& machines_;
  // How many numbers a fault draws depends on the state of the cluster. So the times and kinds come from `schedule_`,
  // which also seeds `random_` anew for each fault. Otherwise one other leader would change all later faults.
  SeededRandom schedule_, random_;
  std::vector<Kind> kinds_;
  std::shared_ptr<bool> running_ = std::make_shared<bool>(true);
  Duration mean_gap_ = kSecond;
  uint64_t count_ = 0;
  SimMachine* dies_after_vote_ = nullptr;
  struct {
    const SimMachine* machine = nullptr;
    Instant until = 0;
  } stays_off_;
  size_t fragile_ = 0;  // the one machine whose reads may come short: damage stays within one replica
  std::map<std::string, uint64_t> fired_;
  std::vector<std::string> problems_;
};

}  // namespace cairn::sim
