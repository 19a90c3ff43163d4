// Decides whether a node with a saturated event loop gives up the leaderships that it got because their clients connect
// to it, or because their commands span ranges. That may not help, since forwarding a cheap command costs more than
// running it, and a transaction costs more across nodes. So the node tries, and takes the ranges back if their
// throughput falls. The decision holds until the load halves or doubles.
#pragma once

#include <cstdint>

namespace cairn::server {

class LoopRelief {
 public:
  // The node's measurements over one period of cluster.follow_clients_time.
  struct Round {
    double busy_share = 0;  // The loop was not idle for this share of the time.
    // The commands a second of the ranges whose clients are at this node or in its zone, or whose leaders gather here.
    uint64_t load = 0;
    bool leads = false;  // The node leads one of these ranges.
  };

  void update_state_from_load_sample(const Round& round);
  bool yields() const { return state_ == State::kTries || state_ == State::kYields; }
  // Whether the trial under way has lowered the load so far that its round should end early.
  bool has_trial_failed(uint64_t load) const { return state_ == State::kTries && 2 * load < load_; }

 private:
  enum class State : uint8_t { kWatches, kTries, kYields, kKeeps };
  void enter_state(State state, uint64_t load);

  State state_ = State::kWatches;
  uint64_t load_ = 0;    // The load with which the present state began.
  uint64_t rounds_ = 0;  // The number of consecutive periods that suggest leaving the current state.
  uint64_t sum_ = 0;     // The sum of the loads of these rounds.
};

}  // namespace cairn::server
