// Describes one page of a forward or reverse scan.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>

namespace cairn::storage {

inline constexpr uint64_t kNoBlocks = ~0ull;  // Use this as RowPage::written_from_ms to skip all block rows.

// A page ends after the last row with the prefix, or with the row that reaches a limit.
struct RowPage {
  std::string prefix;
  std::string start_after;      // empty: from the first row of the prefix
  bool start_included = false;  // a row of exactly that key belongs to the page
  bool reverse = false;         // from the last row of the prefix, or the one below start_after, downwards
  uint64_t rows_max = ~0ull;
  uint64_t bytes_max = ~0ull;        // Limits the total size of the returned keys and values.
  uint64_t value_bytes_max = ~0ull;  // longer values are cut to it
  // An optional filter, which may run on any thread. Returns an empty string to accept a row, or else a larger key at
  // which the scan resumes. A reverse scan cannot jump, and skips rejected rows one by one.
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
  // Returns the key at which to resume if the row is rejected, or an empty string.
  std::string skipped_to(std::string_view key) const { return skip == nullptr ? std::string() : skip(key); }
};

}  // namespace cairn::storage
