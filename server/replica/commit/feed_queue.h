// The leader's queue of change events that have not reached the feed's stream yet
// (docs/design/replication.md#change-feeds). Events are stored as rows, in the same log entry as their writes. After a
// split or merge, a range also inherits the queues of its parents.
#pragma once

#include <array>
#include <set>
#include <string>
#include <vector>

#include "base/lifetime.h"
#include "server/commands/feed/feed_steps.h"
#include "server/commands/rows/feed.h"
#include "server/replica/commit/feed_pace.h"

namespace cairn::storage {
class WriteBatch;
}  // namespace cairn::storage

namespace cairn::server {

class PendingEffects;
struct ReplicaState;

// Invariant: queues_ has, oldest first, every queue that may still hold an event of one of the range's keys. The last
// one is the range's own. A range publishes them in that order, wherever they lie, and so the events of a key keep
// their order although no split or merge waits for the stream.
// Invariant: inherited_bytes_ is the sum over queues_, open_bytes_ is 0 exactly if open_rows_ is empty, and undeleted_
// ends with the last published row.
// Thread safety: on the range loop.
class FeedQueue {
 public:
  // The position from which the publisher reads its next page, with a kTakeCommand.
  struct Turn {
    uint64_t feed = 0;
    feeds::QueueName queue = {};
    bool is_own = false;
    LogIndex applied = {};  // The page has at least the rows up to this entry.
    uint64_t after = 0;     // All rows up to this number are in the stream.
    std::vector<uint64_t> undeleted = {};
  };
  struct Facts {
    uint64_t lag_ms = 0, bytes = 0;
    bool lags = false;         // The lag is large enough for a health warning.
    bool has_dropped = false;  // In the last five minutes, the queue has overflowed and was replaced by a gap marker.
    std::string trouble = {};  // The error of the last step, if it has failed.
  };

  FeedQueue(ReplicaState& replica, PendingEffects& pending, const Lifetime& life)
      : replica_(replica), pending_(pending), life_(life) {}
  FeedQueue(const FeedQueue&) = delete;

  const Feed& feed() const { return feed_; }
  bool has_current_settings() const;  // False: the feed's settings have changed, and follow() must be called.
  void follow();  // Takes the feed of the range's descriptor, and wakes the publisher if that has changed.
  // Takes the feed's events out of the notices of a command whose effects are in the next log entry.
  void extract_feed_events(Notices& notices);
  size_t open_bytes() const { return open_bytes_; }  // append_captured_events() adds at most this many bytes.
  // Appends the rows of what was captured to the operations of the entry that is proposed next.
  void append_captured_events(std::string& payload);
  // Reads the stored state, and writes it into the open batch if it has changed. False: it is still being read.
  // After a failover that may have taken writes back, it adds a gap. `is_leader_transfer`: a transfer of leadership
  // follows. Requires: the leader may propose. It must have returned true before the range's descriptor changes.
  bool sync_stored_state(bool is_leader_transfer = false);

  // These say what has to wait until the publisher has caught up. Nothing waits for a broken stream.
  bool holds_writes() const { return pace_.should_throttle_writes(backlog()) && is_healthy(); }
  bool throttles_expiry_and_eviction() const {
    return pace_.should_throttle_upkeep(backlog()) && is_healthy();
  }  // Expiry and eviction.
  bool holds(const CommandSpec& spec) const { return holds_writes() && may_produce_events(spec); }
  void split_backlog_limit_among(size_t ranges);  // The ranges of a keyspace share one limit for their backlogs.

  // The publisher reports its progress with these. A report about another queue than the first one does nothing.
  Turn next_publish_position() const;  // Requires: sync_stored_state() has returned true, and the feed is on.
  // Reports the page that was read. False: nothing is left to publish.
  bool retire_queue_if_drained(const Turn& position, const feeds::Page& page);
  // Reports that `page` is in the stream. `following` is the next page, if it was read meanwhile.
  void advance_past_published_page(const Turn& position, const feeds::Page& page, std::string following);
  // Records the result of a step. `error` is empty after a success. Publishing and stream maintenance fail
  // independently.
  void record_or_clear_error(bool of_maintenance, std::string_view error);
  // Whether this range creates and trims the stream, as the keyspace's first range does.
  bool is_stream_maintainer() const;
  Facts lag_and_error_status() const;
  // Returns a description of the first broken invariant, or null if all hold. Only the simulator calls this, after
  // every iteration of a node's event loop.
  [[nodiscard]] const char* check_invariants() const;

  bool is_everywhere = false;    // The publisher has seen that all ranges of the keyspace have the feed.
  std::set<uint64_t> told_ends;  // The ids of the ended feeds whose streams have got their final entry.
  std::string next_page;         // The encoded page that the next step publishes, if it was taken ahead.

 private:
  struct Trouble {
    std::string error;
    Instant since = kNever;
  };

  struct Queue {
    feeds::QueueName name;
    // The estimated size of an inherited queue. The other half of a split may have published part of it.
    uint64_t bytes = 0;
  };

  static bool may_produce_events(const CommandSpec& spec);
  uint64_t range_time_ms() const;
  uint64_t backlog() const { return bytes_ + inherited_bytes_ + open_bytes_; }
  bool is_healthy() const;
  bool has_weak_durability() const;
  void capture_event_or_gap(const Notice& notice);
  void add_gap_if_failover();
  void recount_inherited_bytes();
  bool matches_position(const Turn& position) const;
  void load_stored_state();
  void merge_stored_state(std::string_view row);
  std::string encode_state() const;
  void write_state_to_batch();

  ReplicaState& replica_;
  PendingEffects& pending_;
  const Lifetime& life_;
  std::string encoded_;  // feed_ points into it.
  Feed feed_;
  feeds::QueueName own_;
  std::vector<std::string> open_rows_;  // The events of the next entry.
  size_t open_bytes_ = 0;
  LogIndex sealed_;  // The newest entry with rows.

  enum class Stored : uint8_t { kUnknown, kLoading, kOutdated, kCurrent };
  Stored stored_ = Stored::kUnknown;
  std::vector<Queue> queues_;
  std::vector<std::string>
      void_prefixes_;  // The next write_state_to_batch() deletes these rows of earlier feeds and ranges.
  // The size of the range's own queue, now and as last saved. A new leader starts from the saved size.
  uint64_t bytes_ = 0, saved_bytes_ = 0;
  uint64_t inherited_bytes_ = 0, saved_inherited_bytes_ = 0;  // The size of the other queues.
  uint64_t dropped_ms_ = 0;
  uint8_t saved_flags_ = 0;
  bool is_weak_ = false;    // follow() has last seen a weak durability.
  bool is_erased_ = false;  // A flush has deleted the stored state.
  bool has_failover_gap_ = false;
  FeedPace pace_;

  uint64_t after_ = 0;               // All rows of the first queue up to this number are in the stream.
  std::vector<uint64_t> undeleted_;  // These rows are in the stream, and still in the queue.
  uint64_t oldest_ms_ = 0;           // The time of the oldest row that may wait. 0: none does.
  std::array<Trouble, 2> troubles_;
};

}  // namespace cairn::server
