// Detects that an event loop has stalled: its process was stopped or swapped out, or one iteration has hung. Pure.
//
// After a stall, the input in the sockets is old. A client may have timed out and disconnected meanwhile, which the
// loop sees only after it has read that client's command.
#pragma once

#include <utility>

#include "base/types.h"

namespace cairn::server {

class Standstill {
 public:
  // A longer gap between two calls of look() is a standstill. The owner calls it at least twice in that time.
  static constexpr Duration kGap = 500 * kMillisecond;
  // For so long after a standstill, what the loop reads may have arrived during it.
  static constexpr Duration kBacklog = 100 * kMillisecond;

  // Notes that the loop runs. Returns true once for each standstill, at its end.
  bool look(Instant now) {
    const Instant before = std::exchange(looked_at_, now);
    if (before == kNever || now <= before + kGap) return false;
    backlog_until_ = now + kBacklog;
    return true;
  }

  // Whether the last look() came so soon after a standstill that input may still be old.
  bool has_backlog() const { return looked_at_ < backlog_until_; }

 private:
  Instant looked_at_ = kNever;
  Instant backlog_until_ = 0;
};

}  // namespace cairn::server
