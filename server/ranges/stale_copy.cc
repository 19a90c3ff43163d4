#include "server/ranges/stale_copy.h"

#include <algorithm>
#include <utility>

namespace cairn::server {
namespace {
constexpr Duration kLeftOutAfter = 3 * kSecond;  // A follower that has accepted no entry for this long counts as stale.
constexpr Duration kQuietAfter = kSecond;
constexpr Duration kRoundOfBusyRangeEvery = 30 * kSecond;
// Offering a snapshot reads the whole range. So offers that only refresh the estimate of the follower's size are rare.
constexpr Duration kGuessLasts = 3600 * kSecond, kGuessOfChangedCopyLasts = 60 * kSecond;
}  // namespace

// Snapshots are offered during a pause in the writes, so that a series of deletions costs one snapshot and not many.
bool StaleCopy::is_time_to_offer_snapshot(const Facts& facts) {
  if (!match_) round_at_ = facts.now + kRoundOfBusyRangeEvery;
  if (std::exchange(match_, facts.match) != facts.match) {
    waits_until_ = std::max(waits_until_, facts.now + kLeftOutAfter);
    guess_ends_ = std::min(guess_ends_, offered_at_ + kGuessOfChangedCopyLasts);
  }
  if (std::exchange(applied_, facts.applied) != facts.applied) quiet_at_ = facts.now + kQuietAfter;
  if (facts.match >= facts.applied) waits_until_ = std::max(waits_until_, facts.now + kLeftOutAfter);
  if (facts.now < waits_until_) {
    round_.reset();
  } else if (facts.now >= quiet_at_ || (!round_ && facts.now >= round_at_)) {
    round_ = facts.applied;
  }
  return round_.has_value();
}

StaleCopy::Step StaleCopy::choose_next_step(const Facts& facts) {
  if (!is_time_to_offer_snapshot(facts)) return Step::kWait;
  if (facts.flushed < *round_) return Step::kFlush;
  if (facts.refused_bytes) {
    stale_bytes_ = *facts.refused_bytes;
  } else if (facts.now >= guess_ends_) {
    return Step::kOffer;  // Even a refusal is useful, because it reports the size of the follower's replica.
  }
  compacted_for_ = std::max(compacted_for_, facts.live_bytes);
  if (frees_room(facts.live_bytes, std::min({stale_bytes_, facts.bytes, compacted_for_}))) return Step::kCompact;
  if (frees_room(facts.bytes, stale_bytes_)) return Step::kOffer;
  round_.reset();
  round_at_ = facts.now + kRoundOfBusyRangeEvery;
  return Step::kWait;
}

void StaleCopy::record_snapshot_offer(const Facts& facts) {
  stale_bytes_ = facts.bytes;
  offered_at_ = facts.now;
  guess_ends_ = facts.now + kGuessLasts;
  round_.reset();
  round_at_ = facts.now + kRoundOfBusyRangeEvery;
}

void StaleCopy::record_compaction_result(const Facts& before, bool succeeded, Instant now) {
  if (succeeded) {
    compacted_for_ = before.live_bytes;
  } else {
    waits_until_ = now + kLeftOutAfter;
  }
}

}  // namespace cairn::server
