// A sweep rewrites one SSTable without the rows that newer runs have overwritten or deleted. The table stays in its
// sorted run, so this works with every strategy and row family.
#pragma once

#include <cstdint>
#include <optional>

#include "storage/compaction/plan.h"

namespace cairn::storage {

// `live_bytes` is the estimated output size. Returns nullopt if the table is not in `view`.
std::optional<CompactionPlan> plan_garbage_rewrite_of_table(const LsmView& view, uint64_t table, uint64_t live_bytes);

}  // namespace cairn::storage
