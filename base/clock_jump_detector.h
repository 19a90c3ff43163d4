// Notices when the wall clock and the monotonic clock of a node stop running together. Pure.
#pragma once

#include <cstdint>
#include <optional>

#include "base/types.h"

namespace cairn {

// A host that pauses a virtual machine stops its monotonic clock, so leases seem to last although they have ended. The
// wall clock usually shows the pause as a jump. A step by NTP or an operator looks the same, and counts too.
class ClockJumpDetector {
 public:
  // The other nodes wait at least ten times as long before they elect a new leader.
  static constexpr int64_t kToleranceMs = 10;

  // Whether the clocks have moved apart since the last call of record().
  bool differs(uint64_t wall_ms, Instant now) const {
    const int64_t moved = offset_ms_ ? offset(wall_ms, now) - *offset_ms_ : 0;
    return moved > kToleranceMs || moved < -kToleranceMs;
  }
  void record(uint64_t wall_ms, Instant now) {
    if (differs(wall_ms, now)) last_jump_ = now;
    offset_ms_ = offset(wall_ms, now);
  }
  // A lease of at most `length` is valid only if it ends after the returned time. Otherwise it may have been requested
  // before the last jump.
  Instant leases_void_until(Duration length) const { return last_jump_ ? *last_jump_ + length : 0; }

 private:
  static int64_t offset(uint64_t wall_ms, Instant now) { return static_cast<int64_t>(wall_ms - now / kMillisecond); }

  std::optional<int64_t> offset_ms_;  // The wall clock minus the monotonic clock.
  std::optional<Instant> last_jump_;
};

}  // namespace cairn
