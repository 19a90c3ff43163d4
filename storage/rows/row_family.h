// The two families of rows in a tablet. Each has sorted runs of its own, and no key belongs to both.
#pragma once

#include <cstdint>
#include <string_view>

namespace cairn::storage {

// Block rows are written once and die by themselves, so their tables go whole. All other rows are plain.
enum class Family : uint8_t { kPlain, kBlocks, kBoth };

// A group is a set of rows with a common prefix that are read and deleted together, such as those of one collection.
// Returns that prefix for a key or the beginning of one, or nothing. If it returns a prefix, it returns the same for
// everything that begins with it. The filters of SSTables depend on it, so its answers must never change.
using RowGroup = std::string_view (*)(std::string_view key);

// The owner of a store gives the first two functions together. All run on any thread, and answer the same at every
// start.
struct RowFamilies {
  bool (*is_block)(std::string_view key) = nullptr;    // null: every row is plain
  Family (*under)(std::string_view prefix) = nullptr;  // of the keys that may begin so
  RowGroup group = nullptr;                            // null: no row has a group

  std::string_view group_of(std::string_view key) const { return group != nullptr ? group(key) : std::string_view(); }
  Family of_key(std::string_view key) const {
    return is_block != nullptr && is_block(key) ? Family::kBlocks : Family::kPlain;
  }
  Family of_prefix(std::string_view prefix) const { return under != nullptr ? under(prefix) : Family::kPlain; }
};

// Runs of block rows have the numbers from here on, so they stand before all others.
inline constexpr uint64_t kFirstBlockRun = uint64_t{1} << 52;
constexpr bool is_block_run(uint64_t run) { return run >= kFirstBlockRun; }

}  // namespace cairn::storage
