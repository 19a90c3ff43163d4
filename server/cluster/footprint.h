// What a node takes of its machine, by what takes it.
#pragma once

#include <cstdint>

namespace cairn::server {

class Node;

struct Footprint {
  // Disk.
  uint64_t tables = 0;      // SSTables
  uint64_t unfinished = 0;  // SSTables that compactions are writing
  uint64_t log = 0;         // its segments
  uint64_t log_live = 0;    // of these, what is written and still needed
  uint64_t reserve = 0;     // kept back for when the disk is full
  // Memory.
  uint64_t memtables = 0;
  uint64_t block_cache = 0;
  uint64_t log_entries = 0;  // of the ranges' logs, kept for followers until their tablets are flushed
  uint64_t connections = 0;  // buffers of clients

  uint64_t disk() const { return tables + unfinished + log + reserve; }
  uint64_t memory() const { return memtables + block_cache + log_entries + connections; }
};

// On the range loop.
Footprint footprint(const Node& node);
Footprint disk_footprint(const Node& node);  // without memory; it takes no longer with many ranges

}  // namespace cairn::server
