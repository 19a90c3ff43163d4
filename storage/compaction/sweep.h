// A sweep writes a table anew, in its place, without the rows that newer runs hide. It mixes no runs, so it suits every
// strategy and both families.
#pragma once

#include <cstdint>
#include <optional>

#include "storage/compaction/plan.h"

namespace cairn::storage {

// `bytes_left`: what is expected to stay. None: the view has no such table.
std::optional<CompactionPlan> plan_sweep(const LsmView& view, uint64_t table, uint64_t bytes_left);

}  // namespace cairn::storage
