// The disk space and the memory that a node uses, by purpose. All figures are bytes.
#pragma once

#include <cstdint>

namespace cairn::server {

class Node;

struct Footprint {
  // Disk.
  uint64_t tables = 0;      // The finished SSTables.
  uint64_t unfinished = 0;  // The SSTables that compactions are writing.
  uint64_t log = 0;         // The segment files of the shared log.
  uint64_t log_live = 0;    // The part of `log` that is written and still needed.
  uint64_t reserve = 0;     // Space that is kept back for when the disk is full.
  // Memory.
  uint64_t memtables = 0;
  uint64_t block_cache = 0;
  uint64_t log_entries = 0;  // The log entries that ranges keep for followers until their tablets are flushed.
  uint64_t connections = 0;  // The buffers of client connections.

  uint64_t disk() const { return tables + unfinished + log + reserve; }
  uint64_t memory() const { return memtables + block_cache + log_entries + connections; }
};

// Measures disk and memory. Call it on the range loop.
Footprint footprint(const Node& node);
Footprint disk_footprint(const Node& node);  // Measures only the disk, which takes no longer with many ranges.

}  // namespace cairn::server
