// Merges a page of rows that a background job has read with the writes that the job did not see. Internal to storage/.
#pragma once

#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "storage/memtable/memtable.h"
#include "storage/rows/row_page.h"
#include "storage/version/empty_stretches.h"

namespace cairn::storage {

using KeysAndValues = std::vector<std::pair<std::string, std::string>>;

struct FetchedPage {
  explicit FetchedPage(const RowPage& page) : rows_wanted(page.rows_max), bytes_wanted(page.bytes_max) {}

  bool has_enough() const { return complete || disk.size() >= rows_wanted || bytes >= bytes_wanted; }
  // Call this when newer deletions have left the page too short. It doubles the request, which keeps the total cost
  // linear.
  void want_more(const RowPage& page);
  bool is_mostly_deleted() const;  // Whether the page is large and newer writes have deleted most of it.
  void clear();                    // Call this when the tablet was cleared during the read.

  KeysAndValues disk;       // live rows, in the page's order
  bool complete = false;    // The job has reached the end of the page's key range.
  uint64_t bytes = 0;       // The size of the rows in `disk`.
  uint64_t bytes_left = 0;  // The bytes that remained after the last merge with newer rows.
  uint64_t rows_wanted, bytes_wanted;
};

// The memtables that a background read has not seen. It is valid for one iteration of the event loop.
class NewerRows {
 public:
  // `memtables`: newest first. `empty` is the tablet's. Both outlive this object.
  NewerRows(std::span<const std::shared_ptr<const Memtable>> memtables, EmptyStretches& empty, uint64_t passed_max)
      : memtables_(memtables), empty_(empty), passed_max_(passed_max) {}

  // Records the empty key ranges that the job found, as far as newer writes have left them empty. Visits at most
  // `steps_max` rows.
  void confirm(std::vector<Stretch> found, uint64_t steps_max);
  // Merges the memtables into `older`, and returns the current page. Returns nullopt if `older` has too few rows or the
  // limit of skipped rows is reached. `all_rows` is the result of shows_all_rows().
  std::optional<KeysAndValues> merge_with(FetchedPage& older, const RowPage& page, bool all_rows);

  bool exhausted() const { return passed_ >= passed_max_; }
  uint64_t passed() const { return passed_; }  // Returns how many deleted rows were skipped.
  uint64_t noted() const { return noted_; }    // Returns how many of those are now recorded in EmptyStretches.

 private:
  std::span<const std::shared_ptr<const Memtable>> memtables_;
  EmptyStretches& empty_;
  const uint64_t passed_max_;
  uint64_t passed_ = 0, noted_ = 0;
};

}  // namespace cairn::storage
