// The disk space and the memory that a node uses, by purpose. All sizes are bytes.
#pragma once

#include <array>
#include <cstdint>

#include "base/memory_budget.h"

namespace cairn::server {

class Node;

struct Footprint {
  // Disk.
  uint64_t tables = 0;       // The finished SSTables.
  uint64_t unfinished = 0;   // The SSTables that compactions are writing.
  uint64_t log = 0;          // The segment files of the shared log.
  uint64_t log_live = 0;     // The part of `log` that is written and still needed.
  uint64_t held = 0;         // Files that no tablet has: pinned, incoming or not yet deleted.
  uint64_t reserve = 0;      // Space that is kept back for when the disk is full.
  uint64_t room = 0;         // What is left for writes that add data.
  uint64_t disk_budget = 0;  // What disk.budget allows.
  // Memory.
  struct Consumer {
    uint64_t bytes = 0, waits = 0, refusals = 0;
  };
  std::array<Consumer, kMemoryConsumerNames.size()> consumers = {};  // Indexed by MemoryConsumer. kOther has no bytes.
  uint64_t budget = 0;
  uint64_t block_cache_max = 0;
  // Files.
  uint64_t open_tables = 0, closed_tables = 0;  // See storage::StoreResources.

  uint64_t disk() const { return tables + unfinished + held + log + reserve; }
  uint64_t& memory(MemoryConsumer consumer) { return consumers.at(static_cast<size_t>(consumer)).bytes; }
  uint64_t memory(MemoryConsumer consumer) const { return consumers.at(static_cast<size_t>(consumer)).bytes; }
};

// Measures disk and memory. Call it on the range loop.
Footprint footprint(const Node& node);
Footprint disk_footprint(const Node& node);  // Measures only the disk, which takes no longer with many ranges.

}  // namespace cairn::server
