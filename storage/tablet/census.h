// Tracks a tablet's row count, optionally its data size ("weight"), and the rows that expire next. Internal to
// storage/.
//
// RowCensus holds the counts, and DueRows the expiry index. This class reports writes to both, looks up in the
// background whether written rows existed before, and scans the tablet when either is incomplete.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/executor.h"
#include "base/result.h"
#include "storage/census/due_pass.h"
#include "storage/census/due_rows.h"
#include "storage/census/due_shares.h"
#include "storage/census/row_census.h"
#include "storage/rows/write_batch.h"
#include "storage/tablet/reads/row_lookup.h"
#include "storage/version/version.h"

namespace cairn::storage {

struct CompactionPlan;
class RowScan;
class Tablet;
class TabletReads;

// Invariant: at most one scan runs, and each waiter depends on at least one running lookup. The tablet owns this object
// and uses it on the event loop. Background jobs may outlive it, so they hold weak references.
class TabletCensus {
 public:
  // `tables` is the row count of the SSTables, if known.
  TabletCensus(Tablet& tablet, TabletReads& reads, std::optional<RowSum> tables);
  ~TabletCensus();

  // Records a write to a counted row.
  void wrote(const Memtable::Written& written, const RowClass& row, std::string_view value, uint64_t time_ms) {
    counts_.wrote(written.before, row.tag());
    if (row.expiry_ms != 0) add_to_expiry_index(written.entry->key(), value, row.expiry_ms, time_ms);
    if (written.first) queue_previous_version_lookup(written.entry->key());
  }
  void removed(const Memtable::Written& written) {
    counts_.wrote(written.before, RowTag::kOther);
    if (written.first) queue_previous_version_lookup(written.entry->key());
  }
  // Records that a prefix deletion removed an unknown number of counted rows, so the tablet must be counted again.
  void removed_many() {
    drop_lookups_and_force_recount();
    schedule_lookups_and_recount(0);
  }
  bool weighs() const { return has_weight_ != nullptr; }
  // Accounts for the size change of an operation, before it is applied to the mutable memtable `table`. Requires:
  // weighs().
  void weigh(Memtable& table, const Op& op, uint64_t hash);
  void sealing();  // the mutable memtable is about to be sealed
  void sealed(uint64_t next) { counts_.start_counting_new_memtable(next); }
  void flushed(uint64_t memtable) { counts_.move_counts_to_sstables(memtable); }
  void cleared(uint64_t next_memtable);
  void end(const Error& error);  // Fails all pending count() calls.

  RowSum total() const;
  bool is_exact() const { return counts_.known() && under_way_ == 0 && !awaits_lookup(); }  // It describes total().
  std::optional<RowSum> tables() const;
  void count(std::move_only_function<void(Result<RowSum>)> done);
  bool take_due(uint64_t now_ms, size_t rows_max, std::vector<std::string>& keys);
  // Compactions must keep rows that expire at or after the returned time, because take_due() has yet to report them.
  // Returns kForEver if take_due() has not been called for `patience`, as on a follower.
  uint64_t awaited_from_ms(Duration patience) const;
  // Estimates the disk space of SSTable rows that lookups have found to be deleted or overwritten.
  uint64_t hidden_bytes() const { return hidden_bytes_; }
  // Records that a compaction has removed obsolete rows.
  void dropped(uint64_t bytes) { hidden_bytes_ -= std::min(hidden_bytes_, bytes); }
  // Call it before the result of a compaction replaces `before`. Rows that expire by window go without a deletion that
  // would have lowered the count.
  void account_for_expired_rows(const Version& before, const CompactionPlan& plan);

 private:
  uint64_t earliest_unprocessed_expiry_ms()
      const;  // Like DueRows::earliest_unprocessed_expiry_ms(), but allows for an unfinished scan.
  struct Waiter {
    RowSum sum;       // The count at the time of the call, corrected by each finished lookup.
    uint64_t newest;  // The number of the last lookup that affects this count.
    size_t left;      // How many of those lookups are still running.
    std::move_only_function<void(Result<RowSum>)> done;
  };
  void follow_expiry_window();
  void add_to_expiry_index(std::string_view key, std::string_view value, uint64_t expiry_ms, uint64_t time_ms);
  void queue_previous_version_lookup(std::string_view key);
  void account_prefix_deletion(Memtable& table, std::string_view prefix);
  bool awaits_lookup() const { return !first_.empty() || !prefixes_.empty(); }
  void drop_lookups_and_force_recount();
  void start_previous_version_lookups(JobPriority priority);
  void correct_count_and_answer_waiters(const RowLookup& lookup);
  void request_scan();  // Requests a scan. It bypasses the store's queue if a count() call waits for it.
  // These two return false if no scan is needed any more, or none is possible.
  bool begin_queued_scan();
  bool begin_urgent_scan();
  // Only the one scan that ScanTurns has scheduled (`has_turn`) refills the expiry index, which bounds the memory of
  // refills.
  void start_count_and_expiry_scan(bool has_turn, bool is_urgent);
  void apply_scan_result(RowScan& scan);
  void schedule_lookups_and_recount(Duration delay);
  void start_lookups_and_recount();

  Tablet& tablet_;
  TabletReads& reads_;
  RowCensus counts_;
  DueRows due_;
  std::shared_ptr<DueShares> due_shares_;  // The memory limit that `due_` shares with other tablets.
  // The length-prefixed keys in the mutable memtable whose previous versions have not been looked up. They are copied,
  // so that a delayed lookup does not keep a flushed memtable in memory.
  std::string first_;
  std::vector<UnweighedPrefix> prefixes_;  // They are looked up together with `first_`.
  size_t prefixes_bytes_ = 0;
  RowFilter has_weight_ = nullptr;  // Null: the rows are not weighed, and the bytes in `counts_` mean nothing.
  uint64_t lookups_ = 0;            // The number of lookups started so far.
  size_t under_way_ = 0;            // The number of running lookups.
  std::vector<Waiter> waiters_;
  std::vector<std::move_only_function<void(Result<RowSum>)>> uncounted_;  // The count() calls that wait for a scan.
  bool scanning_ = false;
  std::optional<DuePass> pass_;  // The refill of `due_` in progress, as it was before its running segment.
  bool awaits_turn_ = false, awaits_urgent_scan_ = false;
  // The time of the last take_due() that requested a refill segment, or 0.
  uint64_t leg_asked_ms_ = 0;
  uint64_t hidden_bytes_ = 0;
  uint64_t taken_ms_ = 0;  // time of the newest take_due()
  Instant asked_;          // When take_due() was last called, or else when this object was created.
  bool armed_ = false;
  uint64_t window_ms_ = 0;       // The Tablet::expiry_window_ms() for which `due_` is kept.
  uint64_t due_rounds_ = 0;      // The same for Tablet::due_rounds().
  uint64_t window_changes_ = 0;  // A scan from before such a change must not fill `due_`.
  // A row that expires by this time may go without a deletion, because it was left to a compaction here or on a leader.
  uint64_t undeleted_until_ms_ = 0;
  uint64_t lookups_at_drop_ = 0;         // The lookups up to this number may see rows that were dropped and subtracted.
  std::shared_ptr<TabletCensus*> self_;  // Jobs hold this weakly, to detect that the object was destroyed.
};

}  // namespace cairn::storage
