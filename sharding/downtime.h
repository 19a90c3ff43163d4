// The time in which a range has recently been down. Compactions subtract it from the
// range's clock before they drop expired rows. Otherwise an outage would use up the life of idempotency tokens, and the
// retries that have waited for its end would run twice.
#pragma once

#include <algorithm>
#include <cstdint>

namespace cairn::sharding {

// Invariant: a pause is part of `total_ms` until the range has served for kRememberedMs after it. Pure.
struct Downtime {
  // Shorter pauses count as service. Replicas of an idle range that drops files by time get an entry twice as often.
  static constexpr uint64_t kPauseMsMin = uint64_t{20} * 60 * 1000;
  static constexpr uint64_t kRememberedMs = uint64_t{24} * 60 * 60 * 1000;

  uint64_t total_ms = 0;
  // This part of the total is forgotten at the range's time `oldest_until_ms`. The rest then takes its place, so the
  // total stays bounded in a range that pauses every day.
  uint64_t oldest_ms = 0;
  uint64_t oldest_until_ms = 0;

  // Returns the pause between two consecutive stamps of a range, or 0.
  static uint64_t pause_between(uint64_t before_ms, uint64_t now_ms) {
    return before_ms != 0 && now_ms >= before_ms + kPauseMsMin ? now_ms - before_ms : 0;
  }

  // The range's time has reached `now_ms`, of which the last `pause_ms` were a pause.
  void advance(uint64_t now_ms, uint64_t pause_ms) {
    total_ms += pause_ms;
    // The range's time goes back after a clock was far ahead.
    oldest_until_ms = std::min(oldest_until_ms + pause_ms, now_ms + kRememberedMs);
    if (oldest_ms != 0 && now_ms < oldest_until_ms) return;
    total_ms -= std::min(oldest_ms, total_ms);
    oldest_ms = total_ms;
    oldest_until_ms = total_ms == 0 ? 0 : now_ms + kRememberedMs;
  }

  friend bool operator==(const Downtime&, const Downtime&) = default;
};

}  // namespace cairn::sharding
