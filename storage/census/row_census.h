// Maintains a tablet's row count incrementally, without scanning it.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "storage/census/row_class.h"

namespace cairn::storage {

// This class only does the arithmetic. Its owner reports every write, memtable switch, flush, clear and lookup.
//
// The total is what the SSTables hold plus what each memtable has changed. A write to a row that the memtable has is
// exact at once. The first write to a row in a memtable counts as if the row had not been there; a lookup below that
// memtable says later what was there, and the total is corrected by it.
//
// Memtables are named by their ids, which grow. Thread safety: none.
// Invariant: each lookup that has begun is counted once, with its memtable or, when that is gone, with the SSTables.
class RowCensus {
 public:
  // `tables` is the count in the SSTables, or nullopt if that needs a scan. `memtable` is the id of the mutable
  // memtable.
  RowCensus(std::optional<RowSum> tables, uint64_t memtable);

  void wrote(RowTag before, RowTag after) { changed(RowSum::of(after) - RowSum::of(before)); }
  void changed(const RowSum& change) {
    parts_.back().sum += change;
    if (count_) count_->since += change;
  }
  void start_counting_new_memtable(uint64_t next);  // memtable `next` takes the writes from now on
  void move_counts_to_sstables(uint64_t memtable);  // The oldest memtable has been written to SSTables.
  // there are no rows, and memtable `next_memtable` takes the next writes
  void reset_after_clear(uint64_t next_memtable);
  // A lookup has started for the previous versions of rows in this memtable.
  void record_lookup_started(uint64_t memtable);
  // Corrects the count by the previous versions that a lookup found, `before`. Returns the change of total().
  RowSum apply_lookup_correction(uint64_t memtable, const RowSum& before);
  // A compaction has deleted SSTables with `expired` rows. Before that, all SSTables together had `puts` rows that were
  // no tombstones. Returns false if the count may be wrong now, because some of them were hidden or not counted.
  bool drop_expired_rows(int64_t expired, int64_t puts);
  void invalidate_count();  // A lookup was abandoned, so the count is unknown until the next scan.

  // These report the start and result of a scan of all SSTables and sealed memtables. reset_after_clear() and
  // invalidate_count() cancel it.
  void count_begun() { count_ = Count{parts_.back().memtable, {}}; }
  void apply_full_scan_count(const RowSum& rows);
  void count_failed() { count_.reset(); }
  bool counting() const { return count_.has_value(); }

  RowSum total() const;
  bool known() const { return known_; }
  // Whether all started lookups have finished.
  bool all_lookups_done() const;
  // What the SSTables hold alone; nullopt: not known at the moment.
  std::optional<RowSum> sstable_row_sum_if_known() const;

 private:
  struct Part {
    uint64_t memtable = 0;
    RowSum sum;
    uint32_t lookups = 0;     // The number of running lookups.
    bool hides_rows = false;  // A lookup has found an earlier version of one of its rows.
  };
  struct Count {
    uint64_t first = 0;  // The first memtable that the scan does not cover.
    RowSum since;        // The change caused by that memtable and later ones.
  };
  Part* find_memtable_counts(uint64_t memtable);

  bool known_;
  RowSum tables_;
  uint32_t table_lookups_ = 0;  // The running lookups for memtables that are already flushed.
  std::vector<Part> parts_;     // oldest first; the last one takes writes
  uint64_t cleared_ = 0;        // Lookup results for memtables up to this id are ignored, because of a clear.
  uint64_t covered_ = 0;        // Lookup results up to this id are ignored, because a scan has counted those rows.
  uint64_t lost_ = 0;           // The sums of the memtables up to this one may be wrong, each taken by itself.
  std::optional<Count> count_;
};

}  // namespace cairn::storage
