// What must hold for a compaction, whichever strategy has planned it.
#pragma once

#include <span>

#include "storage/compaction/plan.h"

namespace cairn::storage {

// Returns the first broken invariant, or null. The inputs are among `tables`, and after the compaction every key still
// has its newer rows ahead of its older ones.
const char* check_invariants(const CompactionPlan& plan, std::span<const SstableInfo> tables);

}  // namespace cairn::storage
