// A stretch of rows, in key order or against it.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>

namespace cairn::storage {

inline constexpr uint64_t kNoBlocks = ~0ull;  // as RowPage::written_from_ms

// It ends with the prefix, or with the row that reaches one of the bounds.
struct RowPage {
  std::string prefix;
  std::string start_after;      // empty: from the first row of the prefix
  bool start_included = false;  // a row of exactly that key belongs to the page
  bool reverse = false;         // from the last row of the prefix, or the one below start_after, downwards
  uint64_t rows_max = ~0ull;
  uint64_t bytes_max = ~0ull;        // of keys and values as they are brought
  uint64_t value_bytes_max = ~0ull;  // longer values are cut to it
  // Of a row that is not wanted: a larger key to go on at, with no wanted row in between; empty: the row is wanted.
  // Null: all are. Runs on any thread. Going backwards such rows are passed one by one.
  std::string (*skip)(std::string_view key) = nullptr;
  // Only rows below this key belong to the page; in reverse, only rows from it on. Empty: there is no such bound.
  std::string bound = {};
  // Block rows that were written before this time are not wanted, so tables that have no later ones may be passed over.
  uint64_t written_from_ms = 0;

  // False for a row beyond the page's end.
  bool reaches(std::string_view key) const {
    return key.starts_with(prefix) && (bound.empty() || (key < bound) != reverse);
  }
  bool before(std::string_view key) const { return !start_included && !start_after.empty() && key <= start_after; }
  // Does the row at `a` come before the one at `b`?
  bool in_order(std::string_view a, std::string_view b) const { return reverse ? a > b : a < b; }
  bool full(uint64_t rows, uint64_t bytes) const { return rows >= rows_max || bytes >= bytes_max; }
  std::string_view cut(std::string_view value) const {
    return value.substr(0, std::min<uint64_t>(value_bytes_max, value.size()));
  }
  // Where to go on instead of taking the row.
  std::string skipped_to(std::string_view key) const { return skip == nullptr ? std::string() : skip(key); }
};

}  // namespace cairn::storage
