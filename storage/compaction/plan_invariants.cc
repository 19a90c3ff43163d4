#include "storage/compaction/plan_invariants.h"

#include <algorithm>
#include <set>

namespace cairn::storage {
namespace {

// A lookup takes the row of the highest run. So the rows of `input` must not pass a table that stays, in either
// direction, if the two can have a key in common.
const char* check_order_of_age(const CompactionPlan& plan, const SstableInfo& input, const SstableInfo& staying) {
  if (staying.run == input.run || is_block_run(staying.run) != is_block_run(input.run)) return nullptr;
  if (!spans_overlap(input, staying)) return nullptr;
  const bool input_is_newer = input.run > staying.run;
  if (plan.kind == CompactionPlan::Kind::kDrop) return input_is_newer ? "a dropped table hides older rows" : nullptr;
  // The earlier outputs of an incremental compaction have only keys that have left the inputs.
  if (staying.run == plan.output_run && !plan.from.empty()) return nullptr;
  if (input_is_newer) return plan.output_run > staying.run ? nullptr : "newer rows would lie behind older ones";
  return plan.output_run < staying.run ? nullptr : "older rows would lie ahead of newer ones";
}

}  // namespace

const char* check_invariants(const CompactionPlan& plan, std::span<const SstableInfo> tables) {
  const std::set<uint64_t> inputs(plan.inputs.begin(), plan.inputs.end());
  if (inputs.empty()) return "a compaction has no input";
  if (inputs.size() != plan.inputs.size()) return "a compaction names an input twice";
  for (const uint64_t id : inputs) {
    const auto input = std::ranges::find(tables, id, &SstableInfo::id);
    if (input == tables.end()) return "an input of a compaction does not exist";
    if (plan.kind != CompactionPlan::Kind::kDrop && is_block_run(input->run) != is_block_run(plan.output_run))
      return "a compaction moves rows to the other family";
    for (const SstableInfo& table : tables) {
      if (inputs.contains(table.id)) continue;
      if (const char* violation = check_order_of_age(plan, *input, table)) return violation;
    }
  }
  return nullptr;
}

}  // namespace cairn::storage
