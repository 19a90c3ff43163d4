// Decides when the writes of a range wait for the publisher of its feed (docs/design/replication.md). Pure.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>

#include "base/types.h"

namespace cairn::server {

// The backlog is the size of all events that the range has still to publish. While it is below the limit, nothing
// waits. Above the limit, each published batch admits three quarters of its size. So the backlog shrinks at any speed
// of the clients, and yet writes continue while a long one is worked off after an outage.
// Invariant: nothing waits for a publisher that is not healthy.
class FeedPace {
 public:
  static constexpr Duration kPatience = 3 * kSecond;  // A publisher that delivers nothing for this long is not healthy.

  void set_limit(uint64_t bytes) { limit_ = bytes; }

  bool is_healthy(Instant now) const { return !has_failed_ && (!awaited_since_ || now < *awaited_since_ + kPatience); }
  // These two say whether the backlog is too large for more events. They apply only while is_healthy().
  bool should_throttle_writes(uint64_t backlog) const { return backlog >= limit_ && credit_ <= 0; }
  // Expiry and eviction stop at half of the limit, so they alone never make a client wait. They have a share of each
  // batch for themselves, because busy clients would otherwise leave them nothing.
  bool should_throttle_upkeep(uint64_t backlog) const { return backlog >= limit_ / 2 && upkeep_credit_ <= 0; }

  // Counts new events. `backlog` is the size before they were added.
  void added(uint64_t bytes, uint64_t backlog, bool is_upkeep) {
    credit_ = backlog < limit_ ? 0 : credit_ - static_cast<int64_t>(bytes);
    if (is_upkeep) upkeep_credit_ = backlog < limit_ / 2 ? 0 : upkeep_credit_ - static_cast<int64_t>(bytes);
  }
  void begin_waiting(Instant now) { awaited_since_ = now; }  // Call it when an empty queue gets events.
  void published(uint64_t bytes, Instant now) {
    // Forgive the writes made during an outage. Otherwise writes would stall until all of them are published.
    if (!is_healthy(now)) credit_ = upkeep_credit_ = 0;
    credit_ = std::min<int64_t>(credit_, 0) + static_cast<int64_t>(bytes * 3 / 4);
    upkeep_credit_ = std::min<int64_t>(upkeep_credit_, 0) + static_cast<int64_t>(bytes / 3);
    has_failed_ = false;
    awaited_since_ = now;
  }
  void failed() { has_failed_ = true; }
  void drained() {
    has_failed_ = false;
    awaited_since_.reset();
  }

 private:
  uint64_t limit_ = UINT64_MAX;
  int64_t credit_ = 0, upkeep_credit_ = 0;  // The bytes that may still be added. A large write makes this negative.
  bool has_failed_ = false;
  std::optional<Instant> awaited_since_;  // None: no event waits.
};

}  // namespace cairn::server
