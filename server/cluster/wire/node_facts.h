// How a node fares, for its card on the console page.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "server/commands/rows/level.h"

namespace cairn::server {

// Of the transactions across ranges, since the start of the node. See TransactionMetrics.
struct TransactionFacts {
  static constexpr size_t kHotLocksMax = 10;
  struct HotLock {
    std::string keyspace, key;
    uint64_t waits = 0;
    friend bool operator==(const HotLock&, const HotLock&) = default;
  };
  uint64_t committed = 0, read = 0, failed = 0, commits = 0, retries = 0;  // of its clients
  uint64_t settled = 0, lock_waits = 0;                                    // in the ranges that it has led
  uint64_t intents = 0, decisions = 0, oldest_intent_ms = 0;               // now, in the ranges that it leads
  std::vector<uint64_t> durations = {};                                    // the counts of a HistogramView
  std::vector<HotLock> hot_locks = {};                                     // the hottest first
  friend bool operator==(const TransactionFacts&, const TransactionFacts&) = default;
};

struct UsersFacts {
  uint64_t version = 0;  // of its table; 0: it has no stored users
  bool stale = false;    // group 0 does not answer it
  friend bool operator==(const UsersFacts&, const UsersFacts&) = default;
};

struct NodeFacts {
  std::string version;
  uint64_t uptime_s = 0;
  uint64_t commands_per_s = 0;   // of its clients
  uint64_t memory_bytes = 0;     // resident
  uint64_t disk_bytes = 0;       // that the node takes
  uint64_t disk_free_bytes = 0;  // on its file system
  uint64_t disk_size_bytes = 0;
  uint32_t level = kBuildLevel;                       // the highest that its build can read
  std::optional<TransactionFacts> transactions = {};  // none: an earlier version
  UsersFacts users = {};
  friend bool operator==(const NodeFacts&, const NodeFacts&) = default;
};

}  // namespace cairn::server
