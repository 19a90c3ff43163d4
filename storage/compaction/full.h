// Plans a full compaction, which merges all existing SSTables regardless of the tablet's strategy.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string_view>

#include "storage/compaction/options.h"
#include "storage/compaction/plan.h"

namespace cairn::storage {

// The value of CompactionPlan::strategy for a full compaction.
inline constexpr std::string_view kFullCompaction = "full";

// A full compaction splits any SSTable above this size, because the node must keep enough disk space free to rewrite
// it.
uint64_t uncut_table_bytes_max(const CompactionOptions& options, StrategyKind kind);

// Returns the next step of a full compaction, or nullopt when it is complete. `asked` has the sorted ids of the
// SSTables that existed at the request, and only runs made of those take part. Time windows are never merged with each
// other. Requires: valid options.
std::optional<CompactionPlan> pick_full(const LsmView& view, std::span<const uint64_t> asked, StrategyKind kind,
                                        const CompactionOptions& options, const TimeWindows& windows = {});

}  // namespace cairn::storage
