// A small file outside the log that says what the log must contain. Without it, a log whose newest segments were
// deleted looks like a shorter one. It is written once for each segment, before that segment is used.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/result.h"
#include "storage/io/file_system.h"

namespace cairn::storage {

// Invariant: every durable batch either has a number up to `durable_batch`, or lies in one of the two segments.
struct SegmentInventory {
  uint64_t durable_batch = 0;
  uint64_t current = 0;  // The segment that was written last, or 0.
  uint64_t next = 0;     // The segment that follows it, or 0.
};

// Returns nothing if the file is missing or corrupt, or if `path` is empty.
Result<std::optional<SegmentInventory>> load_inventory(FileSystem& fs, const std::string& path);
// Overwrites the file in place. If a full disk refuses that, the file is removed, because an outdated one could name a
// segment that is deleted later. Does nothing if `path` is empty.
Result<void> save_inventory(FileSystem& fs, const std::string& path, const SegmentInventory& inventory);

}  // namespace cairn::storage
