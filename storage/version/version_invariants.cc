#include "storage/version/version_invariants.h"

#include <algorithm>
#include <set>

#include "storage/version/version.h"

namespace cairn::storage {
namespace {

// A lookup searches one table of a run, and skips the whole run by its newest sequence.
const char* check_sorted_run(const Run& run) {
  if (run.infos.empty()) return "a run has no table";
  if (run.tables.size() != run.infos.size() || run.filters.size() != run.infos.size())
    return "a run has different numbers of files, descriptions and filters";
  const SstableInfo* previous = nullptr;
  for (const SstableInfo& info : run.infos) {
    if (info.run != run.number) return "a table lies in another run than its manifest says";
    if (info.largest < info.smallest) return "a table ends before it begins";
    if (previous != nullptr && info.smallest <= previous->largest) return "the tables of a run overlap or are unsorted";
    if (info.max_sequence.value > run.max_sequence) return "a table is newer than its run";
    if (info.dead_bytes > info.bytes) return "more bytes have left a table than it has";
    previous = &info;
  }
  return nullptr;
}

}  // namespace

const char* check_invariants(const Version& version) {
  if (std::ranges::adjacent_find(version.runs, std::less_equal(), &Run::number) != version.runs.end())
    return "the runs are not in order of age";
  std::set<uint64_t> ids;
  uint64_t bytes = 0;
  size_t block_runs = 0;
  for (const Run& run : version.runs) {
    if (const char* violation = check_sorted_run(run)) return violation;
    if (is_block_run(run.number)) ++block_runs;
    for (const SstableInfo& info : run.infos) {
      if (!ids.insert(info.id).second) return "a table is listed twice";
      bytes += own_bytes(info);
    }
  }
  if (block_runs != version.block_runs) return "the number of block runs is wrong";
  return bytes == version.own_bytes ? nullptr : "the byte total differs from the sum of the tables";
}

}  // namespace cairn::storage
