// One scan of a tablet that refills its expiry index, DueRows (docs/design/storage.md#key-counts-and-expiry).
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "storage/census/due_pass_limits.h"
#include "storage/census/due_rows.h"

namespace cairn::storage {

// A pass may find more expired rows than fit in the index, so it runs in segments called legs. A leg stops when expired
// rows fill half of the index, and the next resumes at that key once they are consumed. No files are pinned in between.
//
// The pass also learns when the other rows expire, and so when the next pass is worth its cost.
//
// Thread safety: one thread at a time. Invariant: every row below next_key() was offered to the index.
class DuePass {
 public:
  // The pass brings the rows that expire from `from_ms` on.
  DuePass(const DuePassLimits& limits, uint64_t from_ms, uint64_t now_ms)
      : limits_(limits), from_ms_(from_ms), began_ms_(now_ms) {}

  // Starts a segment for an index of `index_bytes`. The caller is consuming the rows expired by `taken_ms`. If that is
  // 0, the segment runs to the end of the tablet.
  void begin_partial_scan(size_t index_bytes, uint64_t taken_ms, uint64_t now_ms);
  // Call this in key order. `expiry_ms` is 0 for tombstones and rows without expiry. Returns false if the segment is
  // full, so that the next one starts with this row.
  bool add_row_unless_full(std::string_view key, uint64_t expiry_ms);
  // Moves the rows of the leg into `index`. After the last leg it tells the index when the next pass is due.
  void end_partial_scan(DueRows& index, uint64_t read_bytes);

  uint64_t from_ms() const { return from_ms_; }
  bool is_paused() const { return is_paused_; }  // Whether the pass stopped before the end of the tablet.
  const std::string& next_key() const { return next_key_; }

 private:
  uint64_t next_pass_ms(uint64_t rows_wanted) const;

  DuePassLimits limits_;
  uint64_t from_ms_, began_ms_;
  bool is_paused_ = false;
  std::string next_key_;
  uint64_t rows_ = 0, read_bytes_ = 0;
  std::map<uint64_t, uint64_t> expiring_;  // A histogram of the expiry times of rows that have not expired yet.
  // The state of the current segment.
  uint64_t taken_ms_ = 0, now_ms_ = 0;
  size_t overdue_bytes_max_ = 0;
  DueRows overdue_{SIZE_MAX}, later_{0};
};

}  // namespace cairn::storage
