#include "storage/compaction/sweep.h"

#include <algorithm>

#include "base/units.h"
#include "storage/compaction/runs.h"

namespace cairn::storage {

std::optional<CompactionPlan> plan_garbage_rewrite_of_table(const LsmView& view, uint64_t table, uint64_t live_bytes) {
  for (const RunView& run : runs_of(view)) {
    const auto found = std::ranges::find(run.tables, table, &SstableInfo::id);
    if (found == run.tables.end()) continue;
    TableSet set;
    set.upper = {&*found};
    if (!close_over(view, run.tables, {}, set)) break;
    CompactionPlan plan;
    for (const SstableInfo* input : set.upper) plan.inputs.push_back(input->id);
    plan.output_run = run.number;
    plan.output_level = found->level;
    plan.output_table_bytes_max = ~uint64_t{0};
    plan.swept_to_bytes = live_bytes + set.upper_bytes;
    plan.cause = CompactionCause::kTombstones;
    plan.reason = "a table of " + size_text(found->bytes) + " of which " + size_text(live_bytes) + " live";
    return plan;
  }
  return std::nullopt;
}

}  // namespace cairn::storage
