// Decides which sorted runs have their filters in memory (docs/design/storage.md#table-indexes).
#pragma once

#include <cstdint>
#include <span>
#include <vector>

namespace cairn::storage {

// The memory that the tables of one sorted run need.
struct RunMemory {
  uint64_t index_bytes = 0, filter_bytes = 0;
  uint64_t held_filter_bytes = 0;  // The part of `filter_bytes` that is in memory.
  bool is_oldest = false;          // No lookup goes on to another run after this one.
};

struct FilterChoice {
  std::vector<bool> holds;   // It says for each run whether its filters belong into memory.
  uint64_t all_bytes = 0;    // The memory of all indexes and filters.
  uint64_t least_bytes = 0;  // The memory of the indexes, and of the filters that are held whatever the limit is.
};

// `runs` has the runs of one tree after the other, each tree's newest first.
//
// The filter of a tree's oldest run helps only with absent keys, so those filters are evicted first, largest first. The
// next two runs may follow, unless they are within the newest fifth of the tree's filters. A lookup thus reads at most
// three needless blocks. To avoid thrashing, filters are reloaded only if an eighth of the limit stays free.
//
// Invariant: the indexes and the held filters take at most the larger of `bytes_max` and `least_bytes`.
FilterChoice choose_filters_within_budget(std::span<const RunMemory> runs, uint64_t bytes_max);

}  // namespace cairn::storage
