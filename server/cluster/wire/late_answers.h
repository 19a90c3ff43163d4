// Tells a link that keeps being late from one that was late once. It cuts the last four seconds into slots, and counts
// those in which an answer was late. So one pause counts as two slots, however long it was and however many answers it
// has held up.
#pragma once

#include <algorithm>
#include <bitset>
#include <cstdint>

#include "base/types.h"

namespace cairn::server {

class LateAnswers {
 public:
  // An answer has just come, or is still awaited, `excess` later than it may be.
  void note(Instant now, Duration excess) {
    advance(now);
    late_.set(0);
    if (excess >= kSlot) late_.set(1);
  }

  // Returns whether the link is slow at this time.
  bool judge(Instant now) {
    advance(now);
    slow_ = late_.count() >= (slow_ ? kSlotsToStay : kSlotsToBegin);
    return slow_;
  }
  bool slow() const { return slow_; }  // The result of the last judge().

 private:
  static constexpr Duration kSlot = 250 * kMillisecond;
  static constexpr size_t kSlots = 16, kSlotsToBegin = 6, kSlotsToStay = 3;

  void advance(Instant now) {
    const uint64_t slot = std::max(now / kSlot, newest_);
    late_ <<= slot - newest_;
    newest_ = slot;
  }

  std::bitset<kSlots> late_;  // Bit 0 is the slot `newest_`.
  uint64_t newest_ = 0;
  bool slow_ = false;
};

}  // namespace cairn::server
