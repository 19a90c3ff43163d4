// Lets another thread see that an event loop has stopped running its tasks. It is the check behind /livez?loop.
#pragma once

#include <atomic>
#include <memory>
#include <optional>

#include "base/clock.h"
#include "base/executor.h"

namespace cairn::server {

// Thread safety: any thread. The clock and the loop outlive the watchdog.
class LoopWatchdog : public std::enable_shared_from_this<LoopWatchdog> {
 public:
  static constexpr Duration kLimit = 30 * kSecond;  // The same as WatchdogSec of the systemd unit.

  explicit LoopWatchdog(const Clock& clock) : clock_(clock) {}

  // Makes the loop feed the watchdog once a second. Requires: a shared_ptr owns the watchdog.
  void watch(Executor& loop);
  // For how long the loop has stood still, if that is kLimit or more. A loop that has not begun to run does not stand
  // still: the range loop begins only when the data is loaded, which may take any time.
  std::optional<Duration> stall() const;

 private:
  void feed_and_reschedule(Executor& loop);

  const Clock& clock_;
  std::atomic<Instant> fed_at_ = kNever;
};

}  // namespace cairn::server
