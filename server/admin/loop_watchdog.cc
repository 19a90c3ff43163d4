#include "server/admin/loop_watchdog.h"

namespace cairn::server {

void LoopWatchdog::watch(Executor& loop) {
  loop.post([self = shared_from_this(), &loop] { self->feed_and_reschedule(loop); });
}

void LoopWatchdog::feed_and_reschedule(Executor& loop) {
  fed_at_ = clock_.now();
  loop.run_after(kSecond, [self = shared_from_this(), &loop] { self->feed_and_reschedule(loop); });
}

std::optional<Duration> LoopWatchdog::stall() const {
  const Instant fed_at = fed_at_;
  const Instant now = clock_.now();
  if (fed_at == kNever || now < fed_at + kLimit) return std::nullopt;
  return now - fed_at;
}

}  // namespace cairn::server
