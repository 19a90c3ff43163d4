// One pass over the rows of a tablet that fills DueRows again (docs/design/storage.md#key-counts-and-expiry).
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "storage/census/due_pass_limits.h"
#include "storage/census/due_rows.h"

namespace cairn::storage {

// A pass may find more rows that are due already than the index holds. So it goes in legs: one ends when it has half an
// index of them, and the next goes on from that key once they were taken. Nothing is pinned between two legs.
//
// The pass also learns when the other rows expire, and so when the next pass is worth its cost.
//
// Thread safety: one thread at a time. Invariant: every row below next_key() was offered to the index.
class DuePass {
 public:
  // The pass brings the rows that expire from `from_ms` on.
  DuePass(const DuePassLimits& limits, uint64_t from_ms, uint64_t now_ms)
      : limits_(limits), from_ms_(from_ms), began_ms_(now_ms) {}

  // `index_bytes` is the size of the index. The owner takes what is due by `taken_ms`; with 0 the leg has no end.
  void begin_leg(size_t index_bytes, uint64_t taken_ms, uint64_t now_ms);
  // Rows come in their order. `expiry_ms` is 0 for a deletion, and for a row that never expires.
  // False: the leg has ended before this row.
  bool add(std::string_view key, uint64_t expiry_ms);
  // Moves the rows of the leg into `index`. After the last leg it tells the index when the next pass is due.
  void end_leg(DueRows& index, uint64_t read_bytes);

  uint64_t from_ms() const { return from_ms_; }
  bool is_paused() const { return is_paused_; }  // Another leg has to follow.
  const std::string& next_key() const { return next_key_; }

 private:
  uint64_t next_pass_ms(uint64_t rows_wanted) const;

  DuePassLimits limits_;
  uint64_t from_ms_, began_ms_;
  bool is_paused_ = false;
  std::string next_key_;
  uint64_t rows_ = 0, read_bytes_ = 0;
  std::map<uint64_t, uint64_t> expiring_;  // It counts the rows that were not due, by their time, rounded down.
  // These belong to the present leg.
  uint64_t taken_ms_ = 0, now_ms_ = 0;
  size_t overdue_bytes_max_ = 0;
  DueRows overdue_{SIZE_MAX}, later_{0};
};

}  // namespace cairn::storage
