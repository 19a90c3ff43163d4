// Limits how long scripts may keep the event loop. Counting Lua instructions does not bound that time, because one of
// them may read a long string.
#pragma once

#include <optional>

#include "base/types.h"

namespace cairn::server {

// Scripts may run for a short elapsed time, which is cheap to read, and then for a longer CPU time. So a script does
// not lose the loop just because its thread was preempted.
class ScriptTimeLimit {
 public:
  void restart() { began_.reset(); }  // The time counts from the next call of has_time_left().

  // `loop` is the event loop, which tells both kinds of time.
  bool has_time_left(const auto& loop) {
    const Instant now = loop.now();
    if (!began_) {
      began_ = now;
      cpu_end_.reset();
    }
    if (now < *began_ + kElapsedTime || (cpu_end_ && now < *began_ + kElapsedTime + kCpuTime)) return true;
    const Duration used = loop.processor_time();
    if (!cpu_end_) cpu_end_ = used + kCpuTime;
    return used < *cpu_end_;
  }

 private:
  static constexpr Duration kElapsedTime = 500 * kMicrosecond, kCpuTime = 1500 * kMicrosecond;

  std::optional<Instant> began_;
  std::optional<Duration> cpu_end_;  // The CPU time of the thread at which the scripts have to leave the loop.
};

}  // namespace cairn::server
