// Decides what a leader does for the copy of a follower that lacks room on its disk. Pure.
//
// Such a follower gets no entries, so it misses the deletions that would give it room. A snapshot frees that room once
// it is smaller than the stale copy. docs/design/replication.md#full-followers has the reasons.
#pragma once

#include <cstdint>
#include <optional>

#include "base/types.h"

namespace cairn::server {

// Whether shrinking from `before` to `bytes` is worth a compaction or a snapshot.
constexpr bool frees_room(uint64_t bytes, uint64_t before) {
  constexpr uint64_t kGainShare = 64;
  return bytes < before - before / kGainShare;
}

class StaleCopy {
 public:
  enum class Step : uint8_t { kWait, kFlush, kCompact, kOffer };
  struct Facts {
    Instant now = 0;
    LogIndex match;             // The follower has the log up to here.
    LogIndex applied, flushed;  // The positions of the leader's tablet.
    uint64_t bytes = 0;         // The size of the leader's tables.
    uint64_t live_bytes = 0;    // About what a compaction would leave of them.
    // A snapshot has to be smaller than this, as the follower's last refusal has shown.
    std::optional<uint64_t> refused_bytes;
  };

  // Returns the same step until it is reported as done, so the caller may postpone it.
  Step choose_next_step(const Facts& facts);
  void record_snapshot_offer(const Facts& facts);
  void record_compaction_result(const Facts& before, bool succeeded, Instant now);

 private:
  bool is_time_to_offer_snapshot(const Facts& facts);

  std::optional<LogIndex> match_;
  LogIndex applied_;
  Instant waits_until_ = 0, quiet_at_ = 0, round_at_ = 0;
  std::optional<LogIndex> round_;  // A round flushes up to this index, and then compacts and offers.
  uint64_t stale_bytes_ = 0;       // The best guess at the size of the follower's copy. It holds until `guess_ends_`.
  Instant offered_at_ = 0, guess_ends_ = 0;
  // The highest estimate of live bytes since the last compaction. It keeps a wrong estimate from causing endless
  // compactions.
  uint64_t compacted_for_ = UINT64_MAX;
};

}  // namespace cairn::server
