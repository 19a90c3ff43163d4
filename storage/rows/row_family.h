// The two families of rows in a tablet. Each has sorted runs of its own, and no key belongs to both.
#pragma once

#include <cstdint>
#include <string_view>

namespace cairn::storage {

// Block rows are written once and die by themselves, so their tables go whole. All other rows are plain.
enum class Family : uint8_t { kPlain, kBlocks, kBoth };

// The owner of a store gives both functions or none. They run on any thread, and answer the same at every start.
struct RowFamilies {
  bool (*is_block)(std::string_view key) = nullptr;    // null: every row is plain
  Family (*under)(std::string_view prefix) = nullptr;  // of the keys that may begin so

  Family of_key(std::string_view key) const {
    return is_block != nullptr && is_block(key) ? Family::kBlocks : Family::kPlain;
  }
  Family of_prefix(std::string_view prefix) const { return under != nullptr ? under(prefix) : Family::kPlain; }
};

// Runs of block rows have the numbers from here on, so they stand before all others.
inline constexpr uint64_t kFirstBlockRun = uint64_t{1} << 52;
constexpr bool is_block_run(uint64_t run) { return run >= kFirstBlockRun; }

}  // namespace cairn::storage
