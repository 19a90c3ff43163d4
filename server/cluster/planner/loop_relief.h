// Decides whether a node whose loop is full gives away the leaderships that its clients have drawn to it. To forward a
// cheap command takes a loop longer than to run it. So the node tries, and takes the ranges back if they then serve
// less. Either outcome stands until the load has halved or doubled. Pure.
#pragma once

#include <cstdint>

namespace cairn::server {

class LoopRelief {
 public:
  // One cluster.follow_clients_time, as the node has seen it.
  struct Round {
    double busy_share = 0;  // The loop was not idle for this share of the time.
    uint64_t load = 0;      // The commands a second of the ranges whose clients are at this node or in its zone.
    bool leads = false;     // The node leads one of these ranges.
  };

  void add(const Round& round);
  bool yields() const { return state_ == State::kTries || state_ == State::kYields; }

 private:
  enum class State : uint8_t { kWatches, kTries, kYields, kKeeps };
  void become(State state, uint64_t load);

  State state_ = State::kWatches;
  uint64_t load_ = 0;    // The load with which the present state began.
  uint64_t rounds_ = 0;  // So many rounds in a row have spoken for leaving the present state.
  uint64_t sum_ = 0;     // The sum of the loads of these rounds.
};

}  // namespace cairn::server
