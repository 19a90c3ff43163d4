// The two families of rows in a tablet. Each has sorted runs of its own, and no key belongs to both.
#pragma once

#include <cstdint>
#include <string_view>

namespace cairn::storage {

// Block rows, such as blocks of time series samples, are written once and then expire, so their SSTables can be dropped
// whole. All other rows are plain.
enum class Family : uint8_t { kPlain, kBlocks, kBoth };

// A group is a set of rows with a common prefix that are read and deleted together, such as those of one collection.
// Returns that prefix for a key or the beginning of one, or nothing. If it returns a prefix, it returns the same for
// everything that begins with it. The filters of SSTables depend on it, so its answers must never change.
using RowGroup = std::string_view (*)(std::string_view key);

// Set both of the first two functions or neither. All may run on any thread, and must give the same answers after a
// restart.
struct RowFamilies {
  bool (*is_block)(std::string_view key) = nullptr;    // null: every row is plain
  Family (*under)(std::string_view prefix) = nullptr;  // Returns the family of the keys with this prefix.
  RowGroup group = nullptr;                            // null: no row has a group

  std::string_view group_of(std::string_view key) const { return group != nullptr ? group(key) : std::string_view(); }
  Family of_key(std::string_view key) const {
    return is_block != nullptr && is_block(key) ? Family::kBlocks : Family::kPlain;
  }
  Family of_prefix(std::string_view prefix) const { return under != nullptr ? under(prefix) : Family::kPlain; }
};

// Runs of block rows are numbered from here, so they sort before all plain runs in newest-first order.
inline constexpr uint64_t kFirstBlockRun = uint64_t{1} << 52;
constexpr bool is_block_run(uint64_t run) { return run >= kFirstBlockRun; }

}  // namespace cairn::storage
