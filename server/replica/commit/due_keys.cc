#include "server/replica/commit/due_keys.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/plant.h"
#include "server/commands/events.h"
#include "server/commands/messages/subscriber_counts.h"
#include "server/commands/rows/feed.h"
#include "server/commands/rows/row_class.h"
#include "server/replica/commit/replica_state.h"
#include "sharding/key_encoding.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
constexpr Duration kKeepsDeletingFor = 600 * kSecond;
constexpr Duration kReplaysFor = 60 * kSecond;  // A replica has applied its old log entries by then.
constexpr Duration kRecheckAfter = kSecond;
constexpr uint64_t kOverdueMs = 30'000;    // Compactions drop what has expired twice as long ago.
constexpr uint64_t kSweptAfterMs = 5'000;  // A follower expects that its leader has deleted a due key by then.
constexpr size_t kSweptAtOnce = 200;
constexpr Duration kDueSweepPause = 5 * kMillisecond;
constexpr Duration kKeptForSweep = 10 * kSecond;  // This leaves time for the check of the rows that were taken.

KeyspaceId database_of_due_row(const std::string& row_key) { return {get_big_u32(row_key.data())}; }
}  // namespace

bool DueKeys::refill_from_tablet_if_empty(uint64_t time_ms, size_t keys_max) {
  return row_keys_.empty() && replica_.tablet.take_due(time_ms, keys_max, row_keys_);
}

DueKeys::Batch DueKeys::next_batch() const {
  Batch batch{database_of_due_row(row_keys_.front()), {}};
  batch.keys.reserve(row_keys_.size());
  for (const std::string& row_key : row_keys_) {
    std::string key;
    if (database_of_due_row(row_key) == batch.database && sharding::user_key_of_meta_row(row_key, key))
      batch.keys.push_back(std::move(key));
  }
  return batch;
}

void DueKeys::remove_batch(KeyspaceId database) {
  const auto is_in_batch = [database](const std::string& row_key) { return database_of_due_row(row_key) == database; };
  if (!replica_.shape.feed.empty()) {
    std::vector<std::string> sent;
    std::ranges::copy_if(row_keys_, std::back_inserter(sent), is_in_batch);
    schedule_deletion_check(std::move(sent), replica_.clock.time_ms(replica_.loop.wall_ms(), replica_.loop.now()));
  }
  std::erase_if(row_keys_, is_in_batch);
}

bool DueKeys::has_feed() const { return Feed::decode(replica_.shape.feed).is_on(); }

void DueKeys::advance_downtime(uint64_t time_ms, uint64_t pause_ms, bool has_new_leader) {
  if (replica_.range.value == 0 || replica_.convergent() || CAIRN_PLANTED("outage-expires-tokens")) return;
  // Under one leader, a range is only idle or full, and its tokens must age so that they free their space. But a
  // machine that was suspended keeps its leader too, and shows only a jump of the clock.
  const bool was_down = has_new_leader || replica_.clock.has_jumped_forward_within(kReplaysFor, replica_.loop.now());
  downtime_.advance(time_ms, was_down ? pause_ms : 0);
  replica_.tablet.keep_expired_for(downtime_.total_ms);
}

void DueKeys::adopt_stored_downtime() {
  if (replica_.shape.downtime.total_ms > downtime_.total_ms) downtime_ = replica_.shape.downtime;
  replica_.tablet.keep_expired_for(downtime_.total_ms);
}

// Only a deletion reaches feeds, indexes, subscribers and client caches, and frees room under a size limit in time. A
// range whose clock is far ahead needs deletions too, because its expired keys would reappear when the clock goes back.
// After a long pause, files are dropped so late that they could fill the disk.
bool DueKeys::needs_each_deletion() const {
  const uint64_t wall_ms = replica_.loop.wall_ms();
  const SubscriberCounts* audience = replica_.audience.get();
  return has_feed() || replica_.shape.has_indexes() || replica_.retention.cache.limited ||
         downtime_.total_ms > replica_.retention.key_window_ms ||
         (audience != nullptr && ((audience->events() & kExpiredEvent) != 0 || audience->any(Topic::kChanges))) ||
         replica_.clock.time_ms(wall_ms, replica_.loop.now()) > wall_ms + RangeClock::kFarAheadMs;
}

void DueKeys::choose_expiry_method() {
  const uint64_t window_ms = replica_.retention.key_window_ms;
  const uint64_t before_ms = replica_.tablet.expiry_window_ms();
  if (window_ms == 0 && before_ms == 0) return;
  const Instant now = replica_.loop.now();
  keep_expired_rows_after_jump();
  const bool must_delete = window_ms == 0 || needs_each_deletion();
  if (before_ms != 0) window_backlog_ms_ = replica_.clock.time_ms(replica_.loop.wall_ms(), now);
  // Each change costs a leader a scan, so it must not follow clients that listen only for a moment.
  if (must_delete && window_backlog_ms_ != 0) deletes_each_until_ = now + kKeepsDeletingFor;
  const bool keeps_deleting = is_leader() && (keeps_rows_after_jump_ || now < deletes_each_until_);
  replica_.tablet.expire_by_window(must_delete || keeps_deleting ? 0 : window_ms);
}

// All clocks may be wrong, and be corrected before an absent replica has dropped the same files. So the keys that a
// jump has expired must be deleted through the log. Every replica keeps their rows for that, because it may have to
// lead.
void DueKeys::keep_expired_rows_after_jump() {
  if (finds_jump_after_restart()) replica_.clock.note_jump(replica_.loop.now());
  const bool has_jumped = replica_.shape.members.size() > 1 &&
                          replica_.clock.has_jumped_forward_within(kKeepsDeletingFor, replica_.loop.now());
  const bool had_jumped = std::exchange(keeps_rows_after_jump_, has_jumped);
  if ((has_jumped || had_jumped) && !has_feed())
    replica_.tablet.keep_expired(has_jumped || replica_.retention.import != 0);
  if (has_jumped && !had_jumped) wait_for_end_of_jump();
}

// A replica forgets a jump when it restarts, but its files or its log still show it. Without a jump, an expired window
// is dropped soon, and a range with expiring keys gets a new stamp with every beat.
bool DueKeys::finds_jump_after_restart() {
  const Instant now = replica_.loop.now();
  const bool is_first_choice = first_choice_at_ == kNever;
  if (is_first_choice) first_choice_at_ = now;
  if (now > first_choice_at_ + kReplaysFor || keeps_rows_after_jump_) return false;
  const uint64_t applied_ms = replica_.tablet.applied().time_ms;
  const uint64_t usual_gap_ms = replica_.retention.beat_ms() + RangeClock::kFarAheadMs;
  const bool skips_beats = applied_ms != 0 && replica_.clock.newest_ms() > applied_ms + usual_gap_ms;
  if (!skips_beats && !is_first_choice) return false;
  const auto shows_jump = [&](const storage::SstableInfo& table) {
    return table.expiring != 0 && (skips_beats || table.max_expiry_ms + usual_gap_ms + 2 * kOverdueMs < applied_ms);
  };
  return (skips_beats && replica_.tablet.row_sum().expiring > 0) ||
         std::ranges::any_of(replica_.tablet.tables(), shows_jump);
}

// An idle follower applies no entry, so nothing else would make it drop the rows that it has kept.
void DueKeys::wait_for_end_of_jump() {
  replica_.loop.run_after(kKeepsDeletingFor / 10, replica_.life.guard([this] {
    keep_expired_rows_after_jump();
    keeps_rows_after_jump_ ? wait_for_end_of_jump() : replica_.touch();
  }));
}

bool DueKeys::is_leader() const { return replica_.core().role() == consensus::Role::kLeader; }

void DueKeys::keep_expired_rows_for(Duration time) {
  keeps_due_until_ = std::max(keeps_due_until_, replica_.loop.now() + time);
  replica_.tablet.keep_expired(true);
}

// The command that deletes an expired key may be lost, and the tablet does not report the key twice. So this reads the
// rows again later, until they are gone or back in the list.
// The tablet has reported these rows as due by `due_by_ms`. It reports a row with a later expiry again anyway.
void DueKeys::schedule_deletion_check(std::vector<std::string> row_keys, uint64_t due_by_ms) {
  if (row_keys.empty() || !has_feed()) return;
  const auto look = [this, due_by_ms](const std::vector<std::string>& keys,
                                      const Result<storage::FetchResult>& result) {
    const uint64_t by_ms = std::min(due_by_ms, replica_.clock.time_ms(replica_.loop.wall_ms(), replica_.loop.now()));
    std::vector<std::string> due;
    for (size_t i = 0; i < keys.size(); ++i) {
      const uint64_t expiry_ms = !result           ? by_ms
                                 : result->rows[i] ? classify_row_for_key_stats(keys[i], *result->rows[i]).expiry_ms
                                                   : 0;
      if (expiry_ms != 0 && expiry_ms <= by_ms) due.push_back(keys[i]);
    }
    if (due.empty()) return;
    keep_expired_rows_for(kOverdueMs * kMillisecond);
    if (!result || !is_leader()) return schedule_deletion_check(std::move(due), due_by_ms);
    row_keys_.insert(row_keys_.end(), due.begin(), due.end());
    replica_.touch();
  };
  replica_.loop.run_after(kRecheckAfter, replica_.life.guard([this, look, keys = std::move(row_keys)] {
    replica_.tablet.fetch({keys, {}, nullptr}, replica_.life.guard([look, keys](Result<storage::FetchResult> result) {
      look(keys, result);
    }));
  }));
}

// A tablet still reports a row as due after the leader has deleted it. So a follower takes such rows and checks them.
// The sweep ends once a check has found a key that is still there, which bounds the keys that wait in memory.
void DueKeys::recheck_due_keys_on_follower() {
  keep_expired_rows_for(kKeptForSweep);
  replica_.loop.run_after(kDueSweepPause, replica_.life.guard([this] {
    const bool has_found_key = keeps_due_until_ > replica_.loop.now() + kKeptForSweep;
    if (has_found_key || is_leader() || !has_feed()) return;
    const uint64_t time_ms = replica_.tablet.applied().time_ms, due_by_ms = time_ms - std::min(time_ms, kSweptAfterMs);
    std::vector<std::string> row_keys;
    const bool has_more = replica_.tablet.take_due(due_by_ms, kSweptAtOnce, row_keys);
    has_more ? recheck_due_keys_on_follower() : keep_expired_rows_for(kKeptForSweep);
    schedule_deletion_check(std::move(row_keys), due_by_ms);
  }));
}

// Idempotency tokens expire too, and only compactions drop those. So the tablet keeps expired rows only while the
// deletion of a key may be overdue.
void DueKeys::keep_expired_rows_for_feed(uint64_t time_ms) {
  if (!has_feed()) {
    if (std::exchange(keeps_due_until_, 0) != 0)
      replica_.tablet.keep_expired(keeps_rows_after_jump_ || replica_.retention.import != 0);
    return;
  }
  const Instant now = replica_.loop.now();
  const bool is_checking = now < keeps_due_until_;
  const bool is_overdue = !CAIRN_PLANTED("feed-follower-drops-due-key") &&
                          (is_checking || replica_.tablet.has_due(time_ms - std::min(time_ms, kOverdueMs)));
  keeps_due_until_ = std::max(keeps_due_until_, now);
  replica_.tablet.keep_expired(is_overdue || replica_.retention.import != 0);
  if (is_overdue && !is_checking && !is_leader()) recheck_due_keys_on_follower();
}

}  // namespace cairn::server
