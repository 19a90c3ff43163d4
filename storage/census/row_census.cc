#include "storage/census/row_census.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"

namespace cairn::storage {

RowCensus::RowCensus(std::optional<RowSum> tables, uint64_t memtable)
    : known_(tables.has_value()), tables_(tables.value_or(RowSum{})) {
  parts_.push_back({memtable, {}, 0});
}

RowCensus::Part* RowCensus::find_memtable_counts(uint64_t memtable) {
  const auto found = std::ranges::find(parts_, memtable, &Part::memtable);
  return found == parts_.end() ? nullptr : &*found;
}

void RowCensus::start_counting_new_memtable(uint64_t next) {
  CAIRN_ASSERT_MSG(next > (parts_.empty() ? cleared_ : parts_.back().memtable), "the ids of memtables grow");
  parts_.push_back({next, {}, 0});
}

void RowCensus::move_counts_to_sstables(uint64_t memtable) {
  CAIRN_ASSERT_MSG(parts_.size() > 1 && parts_.front().memtable == memtable, "memtables are flushed in their order");
  tables_ += parts_.front().sum;
  table_lookups_ += parts_.front().lookups;
  parts_.erase(parts_.begin());
}

// Earlier writes no longer count. Their sealed memtables are still flushed, so those stay listed with a zero sum.
void RowCensus::reset_after_clear(uint64_t next_memtable) {
  cleared_ = parts_.back().memtable;
  table_lookups_ += parts_.back().lookups;
  parts_.pop_back();
  for (Part& part : parts_) part.sum = {};
  tables_ = {};
  known_ = true;
  count_.reset();
  start_counting_new_memtable(next_memtable);
}

void RowCensus::record_lookup_started(uint64_t memtable) {
  Part* const of = find_memtable_counts(memtable);
  ++(of != nullptr ? of->lookups : table_lookups_);
}

RowSum RowCensus::apply_lookup_correction(uint64_t memtable, const RowSum& before) {
  Part* const of = find_memtable_counts(memtable);
  uint32_t& lookups = of != nullptr ? of->lookups : table_lookups_;
  CAIRN_ASSERT_MSG(lookups > 0, "a lookup ends that has not begun");
  --lookups;
  if (memtable <= cleared_) return {};
  (of != nullptr ? of->sum : tables_) -= before;
  if (of != nullptr && before.rows != 0) of->hides_rows = true;
  if (memtable <= covered_) {
    tables_ += before;
    return {};
  }
  if (count_ && memtable >= count_->first) count_->since -= before;
  return RowSum{} - before;
}

bool RowCensus::drop_expired_rows(int64_t expired, int64_t puts) {
  const bool is_exact = sstable_row_sum_if_known() && !counting() && tables_.rows == puts &&
                        tables_.partly_expiring == 0 && std::ranges::none_of(parts_, &Part::hides_rows);
  // The estimate stands until the next scan. It assumes that these tables had their share of the hidden rows.
  const double visible = static_cast<double>(tables_.rows) / static_cast<double>(std::max<int64_t>(puts, 1));
  const int64_t gone = is_exact ? expired : static_cast<int64_t>(static_cast<double>(expired) * visible);
  tables_ -= {gone, gone};
  return is_exact;
}

// A running scan depends on the abandoned lookup too, so its result is discarded.
void RowCensus::invalidate_count() {
  known_ = false;
  lost_ = parts_.back().memtable;
  count_.reset();
}

void RowCensus::apply_full_scan_count(const RowSum& rows) {
  CAIRN_ASSERT_MSG(counting(), "a count ends that has not begun, or was given up");
  const Count count = *std::exchange(count_, std::nullopt);
  tables_ += rows + count.since - total();
  covered_ = count.first - 1;
  known_ = true;
}

RowSum RowCensus::total() const {
  RowSum total = tables_;
  for (const Part& part : parts_) total += part.sum;
  return total;
}

bool RowCensus::all_lookups_done() const {
  return table_lookups_ == 0 && std::ranges::all_of(parts_, [](const Part& part) { return part.lookups == 0; });
}

std::optional<RowSum> RowCensus::sstable_row_sum_if_known() const {
  const bool sure = table_lookups_ == 0 && std::ranges::all_of(parts_, [&](const Part& part) {
                      return part.lookups == 0 || part.memtable > covered_;
                    });
  // A scan corrects only the total. `tables_` compensates for a memtable's wrong sum until that memtable is flushed.
  const bool apart = parts_.front().memtable > std::min(lost_, covered_);
  return known_ && sure && apart ? std::optional(tables_) : std::nullopt;
}

}  // namespace cairn::storage
