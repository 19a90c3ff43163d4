// Which rows the owner of a store wants counted, and which of them expire.
#pragma once

#include <cstdint>
#include <string_view>

namespace cairn::storage {

// Of one version of a row. A deletion is kOther.
enum class RowTag : uint8_t { kOther, kCounted, kExpiring };  // kExpiring: counted too

struct RowClass {
  bool counted = false;     // says the key alone, so that it is true of a deletion as well
  uint64_t expiry_ms = 0;   // when its owner deletes the row, in ms since 1970; 0: never
  uint64_t more_bytes = 0;  // of other rows that go with it
  bool deleted = false;     // the row only says that its key is deleted, and counts like a deletion
  RowTag tag() const {
    return !counted || deleted ? RowTag::kOther : expiry_ms == 0 ? RowTag::kCounted : RowTag::kExpiring;
  }
};
// Runs on any thread. `value` is empty for a deletion. A deleted prefix counts if rows under it may.
using RowClassifier = RowClass (*)(std::string_view key, std::string_view value);
// Says whether a row has a weight, which is the bytes of its key and its value. For a deleted prefix it says whether
// rows under it may have one. Runs on any thread.
using RowFilter = bool (*)(std::string_view key);

struct RowSum {
  int64_t rows = 0;
  int64_t expiring = 0;  // of these
  int64_t bytes = 0;     // The weight of all rows, counted or not. It is 0 unless the tablet weighs its rows.
  static RowSum of(RowTag tag) { return {tag != RowTag::kOther, tag == RowTag::kExpiring}; }
  RowSum& operator+=(const RowSum& other) {
    rows += other.rows;
    expiring += other.expiring;
    bytes += other.bytes;
    return *this;
  }
  RowSum& operator-=(const RowSum& other) {
    rows -= other.rows;
    expiring -= other.expiring;
    bytes -= other.bytes;
    return *this;
  }
  friend RowSum operator+(RowSum a, const RowSum& b) { return a += b; }
  friend RowSum operator-(RowSum a, const RowSum& b) { return a -= b; }
  friend bool operator==(const RowSum&, const RowSum&) = default;
};

}  // namespace cairn::storage
