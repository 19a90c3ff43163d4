// Evaluates a command with many arguments or many rows on a background thread, while other commands continue.
//
// Invariant: all earlier writes to its keys are applied before it begins, and it reads a pinned state of the tablet. If
// it writes, no other command uses the keys that it names until it is done. Its effects become visible with one log
// entry, after any large result has entered the log in invisible parts (BulkRows).
#pragma once

#include <atomic>
#include <deque>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "base/clock.h"
#include "base/random.h"
#include "server/call/command_call.h"
#include "server/commands/index/index_updater.h"
#include "server/replica/evaluation/background_writes.h"
#include "server/replica/evaluation/committed_rows.h"
#include "server/replica/evaluation/data_entry.h"
#include "server/replica/evaluation/replica_options.h"
#include "sharding/range_descriptor.h"
#include "storage/rows/write_batch.h"

namespace cairn::storage {
class PinnedRows;
}  // namespace cairn::storage

namespace cairn::server {

using Prefixes = std::set<std::string, std::less<>>;

// The rows that a long command writes under versions that no meta row names yet. Nobody sees such rows, so they enter
// the log in small pieces between other commands. The last entry of the command makes them visible. Thread safety: one
// thread at a time.
class BulkRows {
 public:
  explicit BulkRows(size_t piece_bytes) : piece_bytes_(piece_bytes) {}

  // Adds a copy of all rows under `from`, which are read when their piece is made. Copies precede all other operations.
  void queue_prefix_copy(std::string_view from, std::string_view to);
  // Takes the operations on fresh versions out of `effects`, which begins with the header of an entry.
  void extract_new_version_rows(storage::WriteBatch& effects, const BackgroundWrites& own);

  bool empty() const { return copies_.empty() && pieces_.empty(); }
  const Prefixes& prefixes() const { return prefixes_; }
  storage::WriteBatch take_next_batch(storage::PinnedRows& rows);  // The call may wait for the disk.

 private:
  struct Copy {
    std::string from, to, reached;
  };
  const size_t piece_bytes_;
  std::deque<Copy> copies_;
  std::deque<storage::WriteBatch> pieces_;
  Prefixes prefixes_;
};

// Thread safety: one thread at a time, but for cancel().
class DetachedCommand final : private RowView, private BulkWriter {
 public:
  // What the leader knows when the command begins.
  struct Facts {
    uint64_t now_ms = 0;
    uint64_t version_counter = 0;
    uint64_t seed = 0;
    std::shared_ptr<const SubscriberCounts> audience;
    sharding::RangeDescriptor range;
    uint32_t level = kOldestLevel;
    Retention retention = {};
    std::shared_ptr<const indexing::Catalog> indexes = {};
    // TIME in a script is later than `script_us`, and has advanced with this clock since `began`.
    const Clock* clock = nullptr;
    Instant began = 0;
    uint64_t script_us = 0;
  };

  DetachedCommand(OwnedCommand command, const Facts& facts, const ReplicaOptions& options,
                  std::shared_ptr<storage::PinnedRows> rows, MemoryReservation turn = {});

  // If must_wait() holds after the first evaluate_and_prepare_next_piece(), the command has no result.
  const WorkMemory& counted_memory() const { return memory_; }
  // Returns a new evaluation of the same command on the same rows.
  std::shared_ptr<DetachedCommand> again(MemoryReservation turn) const {
    return std::make_shared<DetachedCommand>(command_, facts_, options_, pinned_, std::move(turn));
  }

  // The first call evaluates the command. Every call prepares the next part of its large result (BulkRows) for the log.
  void evaluate_and_prepare_next_piece();
  void cancel() { cancelled_ = true; }  // Stops the evaluation early, because nobody will ask for its result.

  // The snapshot of the tablet that the command reads. If it reports an error, the command has no result.
  storage::PinnedRows& pinned() { return *pinned_; }
  // True: the command cannot run in the background, and the leader has to evaluate it on the loop.
  bool leader_wanted() const { return leader_wanted_; }
  // The next part of the large result to propose. Empty: only effects() are left to propose.
  const storage::WriteBatch& piece() const { return piece_; }
  const Prefixes& bulk_prefixes() const { return bulk_.prefixes(); }
  std::string& reply() { return reply_; }
  const KeyLookups& lookups() const { return lookups_; }
  using RowView::listed_keys;
  // Whether the command tells subscribers something, which has to come in the order of the writes.
  bool has_pubsub_messages() const;
  size_t total_feed_notice_bytes() const;  // An upper bound for the bytes that feed events add to the log entry.
  // The keys that the evaluation has declared with use_key().
  KeyNames take_used_keys() { return std::exchange(used_keys_, {}); }
  Notices take_notices() { return std::exchange(notices, {}); }
  const DatabaseUse& database_use() const { return databases; }
  bool has_crossed_slots() const { return crossed_slots; }
  bool took_room() const { return cache.took_room; }
  bool take_index_work() { return index_updater_.take_left_work(); }
  uint64_t fence() const { return facts_.retention.import; }   // The import that was active at the evaluation, or 0.
  uint64_t last_script_time_us() const { return script_us_; }  // 0: no script has asked for the TIME.
  uint64_t last_version() const { return last_version_; }
  // The operations of the command's last log entry, preceded by room for the entry's header.
  storage::WriteBatch& effects() { return effects_; }

 private:
  void evaluate();
  bool is_cancelled_or_failed() const;
  bool reserve_effect_memory(uint64_t more_bytes = 0);
  std::string_view note_for_indexes(std::string_view row_key, bool is_prefix = false) {
    if (facts_.range.has_indexes()) index_updater_.track_key_of_written_row(row_key, is_prefix);
    return row_key;
  }
  void scan_committed(const storage::RowPage& page, const RowVisit& visit);

  RowResult get(std::string_view row_key) override;
  RowState page(const storage::RowPage& page, const RowVisit& visit, PageEnd& end) override;
  bool may_be_exploded(std::string_view) override { return has_given_versions(last_version_); }
  bool has_marks(std::string_view) const override { return last_version_ >= kMarkedVersions; }
  void put(std::string_view row_key, std::string_view value) override;
  void remove(std::string_view row_key) override;
  void remove_prefix(std::string_view prefix) override { own_->remove_prefix(note_for_indexes(prefix, true)); }
  void clear_all() override { leader_wanted_ = true; }
  void copy_bulk(std::string_view from, std::string_view to) override {
    own_->copy_rows_to_new_version(from, to, true);
  }
  void move_bulk(std::string_view from, std::string_view to) override {
    own_->copy_rows_to_new_version(from, to, false);
  }
  bool outgrows_entry(std::string_view prefix) override;
  uint64_t whole_bytes_max() const override { return options_.whole_bytes_max; }
  ChunksWritten write_chunks(std::string_view key_prefix, uint64_t owner, std::string_view head,
                             std::string_view tail) override;
  uint64_t next_owner(std::string_view) override { return ++last_version_; }
  Effects written() const override { return own_->written(); }
  bool leaves_at_most(Effects most) override { return own_->is_final_entry_within(most); }
  size_t held_bytes() const override { return own_->held_bytes(); }
  void end_command() override {
    drop_kept();
    own_->free_superseded_writes();
  }
  Moment watch(std::string_view) override;
  // An EXEC has checked its watched keys on the loop, and has held them since.
  bool changed_since(std::string_view, const Moment&) override { return false; }
  uint64_t next_version(std::string_view) override { return ++last_version_; }
  void skip_versions(std::string_view /*key_prefix*/, uint64_t last) override {
    last_version_ = std::max(last_version_, last);
  }
  uint64_t now_ms() const override { return facts_.now_ms; }
  uint64_t random() override { return random_.next(); }
  bool use_key(std::string_view key) override;
  bool script_may_go_on() override { return !is_cancelled_or_failed(); }
  uint64_t script_time_us() override {
    const uint64_t passed_us = (facts_.clock->now() - facts_.began) / kMicrosecond;
    return script_us_ = std::max(script_us_, facts_.script_us + passed_us) + 1;
  }

  WorkMemory memory_;  // Declared first, so that the reservation outlives the memory that it accounts for.
  const OwnedCommand command_;
  const Facts facts_;
  const ReplicaOptions options_;
  const std::shared_ptr<storage::PinnedRows> pinned_;
  SeededRandom random_;
  uint64_t last_version_;
  std::atomic<bool> cancelled_ = false;
  uint64_t script_us_ = 0;
  KeyNames used_keys_;
  bool evaluated_ = false;
  bool leader_wanted_ = false;
  std::string reply_;
  KeyLookups lookups_;
  storage::WriteBatch effects_, piece_;
  BulkRows bulk_;
  indexing::IndexUpdater index_updater_{*this};
  BackgroundWrites* own_ = nullptr;  // Set only during the evaluation.
};

}  // namespace cairn::server
