// Compaction on request: everything that is there, however the strategy stands to it.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string_view>

#include "storage/compaction/options.h"
#include "storage/compaction/plan.h"

namespace cairn::storage {

inline constexpr std::string_view kFullCompaction = "full";  // CompactionPlan::strategy

// A compaction on request cuts up any table above this size, because the disk's account keeps room for its merge.
uint64_t uncut_table_bytes_max(const CompactionOptions& options, StrategyKind kind);

// The next part of it, over whole runs whose tables were all there when it was asked for.
// Nothing: it is done. Under time windows, and among block rows, every window is a run of its own. `asked`: ids,
// sorted. Requires: valid options.
std::optional<CompactionPlan> pick_full(const LsmView& view, std::span<const uint64_t> asked, StrategyKind kind,
                                        const CompactionOptions& options, const TimeWindows& windows = {});

}  // namespace cairn::storage
