#include "server/cluster/wire/late_answers.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "base/assert.h"

namespace cairn::server {
namespace {
constexpr uint64_t kClearlyWorse = 2;  // A delay is significantly worse than another if it exceeds it by this factor.
constexpr Duration kDelaySlot = 250 * kMillisecond;
constexpr uint64_t kSlotsJudged = 16, kSlotsRemembered = 80;
constexpr size_t kSlotsToBegin = 6, kSlotsToStay = 3, kSlotsToRecur = 3;
// The fixed delay that is recorded for an overdue probe. Its real wait depends on the length of the send queue.
constexpr Duration kOverdueProbeDelay = kSecond;
// For this long a single pause can appear as a delay that most nodes share: it stays in their windows, and they notice
// it at different times.
constexpr Duration kSinglePauseShared = kSlotsJudged * kDelaySlot + kSecond;
constexpr Duration kUsualDelayHoldsMax = 600 * kSecond;
}  // namespace

Duration delay_of_most(std::vector<Duration> delays, size_t count) {
  CAIRN_ASSERT(delays.size() <= count);
  std::ranges::sort(delays, std::greater());
  return count / 2 < delays.size() ? delays[count / 2] : 0;
}

void LateAnswers::note(Instant now, Duration delay) {
  record_delay_in_time_slot(now / kDelaySlot, delay);
  if (delay > kDelaySlot) record_delay_in_time_slot(now / kDelaySlot - 1, delay - kDelaySlot);
}

void LateAnswers::note_overdue_probe(Instant now) { record_delay_in_time_slot(now / kDelaySlot, kOverdueProbeDelay); }

void LateAnswers::record_delay_in_time_slot(uint64_t number, Duration delay) {
  if (kClearlyWorse * delay <= kHarmless) return;
  auto slot = std::ranges::find(slots_, number, &Slot::number);
  if (slot == slots_.end()) slot = slots_.insert(slot, {number, 0});
  if (delay <= slot->delay) return;
  slot->delay = delay;
  std::ranges::sort(slots_, std::greater(), &Slot::delay);
}

void LateAnswers::judge(Instant now, Duration usual) {
  const uint64_t newest = now / kDelaySlot;
  std::erase_if(slots_, [&](const Slot& slot) { return slot.number + kSlotsRemembered <= newest; });
  expected_ = slots_.size() >= kSlotsToRecur ? slots_[kSlotsToRecur - 1].delay : 0;
  size_t late = 0;
  for (const Slot& slot : slots_) {
    if (slot.number + kSlotsJudged <= newest) continue;
    expected_ = std::max(expected_, slot.delay);
    late += slot.delay > std::max(kHarmless, kClearlyWorse * usual) ? 1 : 0;
  }
  slow_ = late >= (slow_ ? kSlotsToStay : kSlotsToBegin);
}

void UsualDelay::update(Instant now, const std::vector<Duration>& reported, size_t nodes) {
  const Duration shared = delay_of_most(reported, nodes), worst = reported.empty() ? 0 : std::ranges::max(reported);
  lasting_ = now < holds_until_ ? std::min(lasting_, worst) : 0;
  usual_ = std::max(shared, lasting_);
  const bool is_shared = shared > LateAnswers::kHarmless && kClearlyWorse * shared >= lasting_;
  // A significantly longer delay restarts the observation, because it may be only a single pause.
  if (!is_shared || (shared_for_ != 0 && shared > kClearlyWorse * lasting_)) {
    shared_since_ = 0;
    shared_before_ += std::exchange(shared_for_, 0);
  }
  if (worst <= LateAnswers::kHarmless) shared_before_ = 0;
  if (!is_shared) return;
  if (shared_since_ == 0) shared_since_ = now;
  if (now <= shared_since_ + kSinglePauseShared) return;
  lasting_ = usual_;
  shared_for_ = now - shared_since_;
  holds_until_ = now + std::min(2 * (shared_before_ + shared_for_), kUsualDelayHoldsMax);
}

}  // namespace cairn::server
