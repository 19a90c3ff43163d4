// What a compaction is for.
#pragma once

#include <cstdint>
#include <string_view>

namespace cairn::storage {

// Metrics are labelled with the cause.
enum class CompactionCause : uint8_t {
  kSize,        // runs of similar size, too many of them, or a level above its share
  kWindow,      // runs of one time window
  kSpace,       // obsolete rows above the goal, or a disk that gets full
  kExpired,     // tables of expired rows
  kTombstones,  // tables with many deletions
  kDeadView,    // SSTables of which a large part no longer belongs to the tablet
  kReads,       // obsolete rows that slow down scans
  kRequest,     // an explicit request for a full compaction
};
inline constexpr CompactionCause kCompactionCauses[] = {
    CompactionCause::kSize,       CompactionCause::kWindow,   CompactionCause::kSpace, CompactionCause::kExpired,
    CompactionCause::kTombstones, CompactionCause::kDeadView, CompactionCause::kReads, CompactionCause::kRequest};
std::string_view to_string(CompactionCause cause);  // "size", "window", ...

}  // namespace cairn::storage
