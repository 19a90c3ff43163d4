// Which rows the owner of a store wants counted, and which of them expire.
#pragma once

#include <cstdint>
#include <string_view>

namespace cairn::storage {

// How one version of a row affects the row count. A tombstone is kOther.
// Each tag also counts as the ones before it, except for kOther.
enum class RowTag : uint8_t { kOther, kCounted, kExpiring, kPartlyExpiring };

struct RowClass {
  bool counted = false;          // Depends only on the key, so it is also known for a tombstone.
  uint64_t expiry_ms = 0;        // when its owner deletes the row, in ms since 1970; 0: never
  uint64_t more_bytes = 0;       // The size of other rows that are deleted along with this one.
  bool deleted = false;          // the row only says that its key is deleted, and counts like a deletion
  bool partly_expiring = false;  // Parts of the row's value have expiry times of their own. Requires an `expiry_ms`.
  RowTag tag() const {
    if (!counted || deleted) return RowTag::kOther;
    return expiry_ms == 0 ? RowTag::kCounted : partly_expiring ? RowTag::kPartlyExpiring : RowTag::kExpiring;
  }
};
// May run on any thread. `value` is empty for a tombstone. A deleted prefix is `counted` if rows under it can be.
using RowClassifier = RowClass (*)(std::string_view key, std::string_view value);
// Says whether a row has a weight, which is the bytes of its key and its value. For a deleted prefix it says whether
// rows under it may have one. Runs on any thread.
using RowFilter = bool (*)(std::string_view key);

struct RowSum {
  int64_t rows = 0;
  int64_t expiring = 0;         // How many of the rows have an expiry time.
  int64_t bytes = 0;            // The weight of all rows, counted or not. It is 0 unless the tablet weighs its rows.
  int64_t partly_expiring = 0;  // How many of the expiring rows are RowClass::partly_expiring.
  static RowSum of(RowTag tag) {
    return {tag != RowTag::kOther, tag >= RowTag::kExpiring, 0, tag == RowTag::kPartlyExpiring};
  }
  RowSum& operator+=(const RowSum& other) {
    rows += other.rows;
    expiring += other.expiring;
    bytes += other.bytes;
    partly_expiring += other.partly_expiring;
    return *this;
  }
  RowSum& operator-=(const RowSum& other) {
    rows -= other.rows;
    expiring -= other.expiring;
    bytes -= other.bytes;
    partly_expiring -= other.partly_expiring;
    return *this;
  }
  friend RowSum operator+(RowSum a, const RowSum& b) { return a += b; }
  friend RowSum operator-(RowSum a, const RowSum& b) { return a -= b; }
  friend bool operator==(const RowSum&, const RowSum&) = default;
};

}  // namespace cairn::storage
