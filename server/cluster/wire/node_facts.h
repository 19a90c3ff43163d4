// How a node fares, for its card on the console page.
#pragma once

#include <cstdint>
#include <string>

#include "server/commands/rows/level.h"

namespace cairn::server {

struct NodeFacts {
  std::string version;
  uint64_t uptime_s = 0;
  uint64_t commands_per_s = 0;   // of its clients
  uint64_t memory_bytes = 0;     // resident
  uint64_t disk_bytes = 0;       // that the node takes
  uint64_t disk_free_bytes = 0;  // on its file system
  uint64_t disk_size_bytes = 0;
  uint32_t level = kBuildLevel;  // the highest that its build can read
  friend bool operator==(const NodeFacts&, const NodeFacts&) = default;
};

}  // namespace cairn::server
