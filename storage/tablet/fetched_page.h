// A page as a background job has read it, and the memtables that the job has not seen. Internal to storage/.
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
  // Newer deletions have taken some of the rows. It asks for twice as many, so all rounds cost twice the last one.
  void want_more(const RowPage& page);
  bool is_mostly_deleted() const;  // and large: it would hold much memory for nothing
  void clear();                    // a clear has taken all rows

  KeysAndValues disk;       // live rows, in the page's order
  bool complete = false;    // up to the end of the page's keys
  uint64_t bytes = 0;       // of `disk`
  uint64_t bytes_left = 0;  // when newer rows were last laid over them
  uint64_t rows_wanted, bytes_wanted;
};

// For one turn of the loop.
class NewerRows {
 public:
  // `memtables`: newest first. `empty` is the tablet's. Both outlive this object.
  NewerRows(std::span<const std::shared_ptr<const Memtable>> memtables, EmptyStretches& empty, uint64_t passed_max)
      : memtables_(memtables), empty_(empty), passed_max_(passed_max) {}

  // Notes what is still empty of the stretches that the job has found. It looks at `steps_max` rows at most.
  void confirm(std::vector<Stretch> found, uint64_t steps_max);
  // The page as it is now. None: `older` has too few rows, or this object is exhausted. `all_rows`: shows_all_rows().
  std::optional<KeysAndValues> lay_over(FetchedPage& older, const RowPage& page, bool all_rows);

  bool exhausted() const { return passed_ >= passed_max_; }
  uint64_t passed() const { return passed_; }  // deleted rows
  uint64_t noted() const { return noted_; }    // of them, in stretches that the tablet knows now

 private:
  std::span<const std::shared_ptr<const Memtable>> memtables_;
  EmptyStretches& empty_;
  const uint64_t passed_max_;
  uint64_t passed_ = 0, noted_ = 0;
};

}  // namespace cairn::storage
