#include "storage/version/filter_choice.h"

#include <algorithm>
#include <tuple>

#include "base/assert.h"

namespace cairn::storage {
namespace {
constexpr size_t kUnfilteredRunsMax = 3;
constexpr uint64_t kNewestShare = 5, kSpareShare = 8;

struct OptionalFilters {
  size_t run;
  size_t older_runs;
  uint64_t bytes;
};

std::vector<OptionalFilters> list_evictable_filters(std::span<const RunMemory> runs) {
  std::vector<OptionalFilters> optional;
  uint64_t tree_bytes = 0;
  for (size_t newest = 0, oldest = 0; oldest < runs.size(); ++oldest) {
    tree_bytes += runs[oldest].filter_bytes;
    if (!runs[oldest].is_oldest) continue;
    uint64_t left = tree_bytes;
    const size_t most = std::min(kUnfilteredRunsMax, oldest + 1 - newest);
    for (size_t older = 0; older < most && left > tree_bytes / kNewestShare; ++older) {
      optional.push_back({oldest - older, older, runs[oldest - older].filter_bytes});
      left -= optional.back().bytes;
    }
    newest = oldest + 1;
    tree_bytes = 0;
  }
  return optional;
}
}  // namespace

FilterChoice choose_filters_within_budget(std::span<const RunMemory> runs, uint64_t bytes_max) {
  CAIRN_ASSERT(runs.empty() || runs.back().is_oldest);
  FilterChoice choice{std::vector<bool>(runs.size(), true)};
  for (const RunMemory& run : runs) choice.all_bytes += run.index_bytes + run.filter_bytes;
  std::vector<OptionalFilters> optional = list_evictable_filters(runs);
  choice.least_bytes = choice.all_bytes;
  for (const OptionalFilters& filters : optional) choice.least_bytes -= filters.bytes;
  if (choice.all_bytes <= bytes_max - bytes_max / kSpareShare) return choice;
  std::ranges::sort(optional, [](const OptionalFilters& a, const OptionalFilters& b) {
    return std::tie(b.older_runs, a.bytes, a.run) < std::tie(a.older_runs, b.bytes, b.run);
  });
  uint64_t bytes = choice.least_bytes;
  for (const OptionalFilters& filters : optional) {
    const bool is_held = runs[filters.run].held_filter_bytes == filters.bytes;
    const bool fits = bytes + filters.bytes <= bytes_max - (is_held ? 0 : bytes_max / kSpareShare);
    choice.holds[filters.run] = fits;
    if (fits) bytes += filters.bytes;
  }
  CAIRN_ASSERT(bytes <= std::max(bytes_max, choice.least_bytes));
  return choice;
}

}  // namespace cairn::storage
