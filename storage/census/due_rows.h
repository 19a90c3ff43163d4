// Which rows expire next: an index by time, of limited size.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace cairn::storage {

// A row is in it once for each version that was added, so whoever takes one has to look whether it is due.
//
// What does not fit is forgotten, the latest first. Then the index is complete only up to complete_until_ms(), and has
// to be filled again before that time comes. Rows of one time that do not fit are taken in several fills. Thread
// safety: none.
// Invariant: bytes() is the sum over the slots, so it is 0 exactly if the index is empty.
class DueRows {
 public:
  static constexpr uint64_t kForEver = ~0ull;
  static constexpr uint64_t kPreciseMs = 128;  // a row is taken at most so much too late

  // `complete_until_ms`: 0 if there are rows that nobody has added.
  explicit DueRows(size_t bytes_max, uint64_t complete_until_ms = kForEver)
      : bytes_max_(bytes_max), complete_until_ms_(complete_until_ms) {}

  // `now_ms` decides how finely the time is kept, no more.
  void add(std::string_view key, uint64_t expiry_ms, uint64_t now_ms);
  // Moves keys whose time has come to the end of `keys`. Looks at about `rows_max` rows; true: there may be more.
  bool take(uint64_t now_ms, size_t rows_max, std::vector<std::string>& keys);
  void clear();  // there are no rows
  // Rows that have expired before `ms` go; a bounded number of them with each call.
  void forget_before(uint64_t ms);

  // No row that is still to be taken expires before this, whether it is in the index or not.
  uint64_t untaken_from_ms() const;

  // Somebody goes through all rows and adds those to another index that expire from complete_until_ms() on. What is
  // written meanwhile comes here. fill() puts both together.
  void fill_begun() {
    complete_until_ms_ = kForEver;
    fill_at_ms_ = 0;
  }
  void fill(DueRows&& other);
  // The next fill waits until `ms`, although the index ends before. Rows that are added meanwhile and expire before
  // that are kept as far as they fit. After `rows` of them the fill waits no longer, nor once the time has gone back
  // behind `now_ms`.
  void defer_fill(uint64_t now_ms, uint64_t ms, uint64_t rows);
  bool defers_fill(uint64_t now_ms) const { return deferred_at_ms_ <= now_ms && now_ms < fill_at_ms_; }

  bool needs_fill(uint64_t by_ms) const;  // to go on until then
  uint64_t complete_until_ms() const { return complete_until_ms_; }
  size_t bytes() const { return bytes_; }
  void keep_within(size_t bytes);  // If the index is larger, it forgets its latest rows.
  bool empty() const { return slots_.empty(); }

 private:
  struct Slot {
    std::vector<std::string> pieces;  // of rows, so that none grows large; each row: expiry u64, length u32, key
    size_t piece = 0;                 // the rows before this place were taken
    size_t at = 0;
  };
  // By the time to look at the slot. Either all of its rows are due then, or it is a wide one and they move to narrower
  // slots.
  using Slots = std::map<uint64_t, Slot>;
  static uint64_t look_at(uint64_t expiry_ms, uint64_t now_ms);
  void put(std::string_view key, uint64_t expiry_ms, uint64_t now_ms);
  // Rows of the slots to look at by `now_ms`, at most `rows_max`. `due` (may be null) gets the keys of those that have
  // expired. True: there are more.
  bool look(uint64_t now_ms, size_t rows_max, std::vector<std::string>* due);
  void drop(Slots::iterator slot);

  size_t bytes_max_;
  uint64_t complete_until_ms_;
  uint64_t deferred_at_ms_ = 0, fill_at_ms_ = 0, rows_until_fill_ = 0;  // See defer_fill().
  Slots slots_;
  size_t bytes_ = 0;
};

}  // namespace cairn::storage
