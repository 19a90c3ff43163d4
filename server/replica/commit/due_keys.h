// The keys of one replica that are due: they have expired, but the leader has not deleted them yet. The tablet reports
// each such key only once, so the list outlives a leadership.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/types.h"
#include "sharding/downtime.h"

namespace cairn::server {

struct ReplicaState;

// Invariant: in a keyspace with a change feed, no compaction drops a due key before its `expired` event is committed.
// Thread safety: on the range loop.
class DueKeys {
 public:
  // The keys for one deleting command, which can address only one database.
  struct Batch {
    KeyspaceId database;  // The id with which the row keys of that database begin.
    std::vector<std::string> keys;
  };

  explicit DueKeys(ReplicaState& replica) : replica_(replica) {}
  DueKeys(const DueKeys&) = delete;

  bool empty() const { return row_keys_.empty(); }
  void clear() { row_keys_.clear(); }
  // If the list is empty, takes up to `keys_max` keys that are due at `time_ms` from the tablet. True: it may have
  // more.
  bool refill_from_tablet_if_empty(uint64_t time_ms, size_t keys_max);
  Batch next_batch() const;                // Requires: the list is not empty.
  void remove_batch(KeyspaceId database);  // Call it once the leader has accepted the command that deletes the batch.

  // Tells the tablet whether compactions must keep expired rows for the change feed. Every replica calls this before it
  // applies a log entry with the timestamp `time_ms`.
  void keep_expired_rows_for_feed(uint64_t time_ms);
  // Makes compactions keep expired rows for as long as the range has paused. Every replica calls this before it applies
  // a log entry with the timestamp `time_ms`, of the leader of `term`.
  void count_downtime(uint64_t before_ms, uint64_t time_ms, Term term) {
    const uint64_t pause_ms = sharding::Downtime::pause_between(before_ms, time_ms);
    const bool has_new_leader = std::exchange(counted_term_, term) != term;
    if (pause_ms != 0 || downtime_.total_ms != 0) [[unlikely]]
      advance_downtime(time_ms, pause_ms, has_new_leader);
  }
  void adopt_stored_downtime();  // Call it when the replica's descriptor has been read from its tablet.
  const sharding::Downtime& downtime() const { return downtime_; }
  // Tells the tablet whether it may drop expired keys with their time window, instead of reporting them for deletion.
  void choose_expiry_method();
  // Keys that expired by this time may have been left to their window, and still take space. 0: there are none.
  uint64_t window_backlog_ms() const { return window_backlog_ms_; }
  void end_window_backlog() { window_backlog_ms_ = 0; }

 private:
  void advance_downtime(uint64_t time_ms, uint64_t pause_ms, bool has_new_leader);
  bool needs_each_deletion() const;
  void keep_expired_rows_after_jump();
  bool finds_jump_after_restart();
  void wait_for_end_of_jump();
  bool has_feed() const;
  bool is_leader() const;
  void keep_expired_rows_for(Duration time);
  void schedule_deletion_check(std::vector<std::string> row_keys, uint64_t due_by_ms);
  void recheck_due_keys_on_follower();

  ReplicaState& replica_;
  std::vector<std::string> row_keys_;  // The keys of the meta rows.
  // Until this time, a key that the tablet has reported as due may still exist. 0: no feed needs the protection.
  Instant keeps_due_until_ = 0;
  Instant deletes_each_until_ = 0;  // A leader does not return to time windows before this time.
  uint64_t window_backlog_ms_ = 0;
  Instant first_choice_at_ = kNever;  // When the expiry method was first chosen.
  bool keeps_rows_after_jump_ = false;
  sharding::Downtime downtime_;  // It is ahead of the one in the descriptor while the cluster's level is too low.
  Term counted_term_;
};

}  // namespace cairn::server
