#include "server/node/duties/loop_relief.h"

namespace cairn::server {
namespace {
constexpr double kFullLoopShare = 0.9;
constexpr uint64_t kRoundsOfRelief = 3;
constexpr uint64_t kTolerableLossShare = 10;
}  // namespace

void LoopRelief::enter_state(State state, uint64_t load) {
  state_ = state;
  load_ = load;
  rounds_ = sum_ = 0;
}

void LoopRelief::update_state_from_load_sample(const Round& round) {
  if (state_ == State::kTries) {
    const bool has_harmed = round.load < load_ - load_ / kTolerableLossShare;
    return has_harmed ? enter_state(State::kKeeps, load_) : enter_state(State::kYields, round.load);
  }
  const bool watches = state_ == State::kWatches;
  const bool is_full = round.leads && round.load != 0 && round.busy_share >= kFullLoopShare;
  const bool has_changed = 2 * round.load < load_ || round.load > 2 * load_;
  if (!(watches ? is_full : has_changed)) return enter_state(state_, load_);
  sum_ += round.load;
  if (++rounds_ == kRoundsOfRelief) enter_state(watches ? State::kTries : State::kWatches, sum_ / rounds_);
}

}  // namespace cairn::server
