// The figures that a node reports about itself, which the console shows.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/types.h"
#include "server/commands/rows/level.h"

namespace cairn::server {

// Counts the transactions across ranges since the start of the node. See TransactionMetrics.
struct TransactionFacts {
  static constexpr size_t kHotLocksMax = 10;
  struct HotLock {
    std::string keyspace, key;
    uint64_t waits = 0;
    friend bool operator==(const HotLock&, const HotLock&) = default;
  };
  // These count the transactions of the node's own clients.
  uint64_t committed = 0, read = 0, failed = 0, commits = 0, retries = 0;
  // These two count events in the ranges that the node has led: prepared writes whose outcome had to be asked for, and
  // waits for locks.
  uint64_t settled = 0, lock_waits = 0;
  // These describe the present state of the ranges that the node leads.
  uint64_t intents = 0, decisions = 0, oldest_intent_ms = 0;
  std::vector<uint64_t> durations = {};  // The bucket counts of a HistogramView of the transactions' durations.
  std::vector<HotLock> hot_locks = {};   // The keys with the most lock waits come first.
  friend bool operator==(const TransactionFacts&, const TransactionFacts&) = default;
};

struct UsersFacts {
  uint64_t version = 0;  // The version of the node's user table. 0: it has no stored users.
  bool stale = false;    // The system range does not answer the node, so the node's users may be outdated.
  friend bool operator==(const UsersFacts&, const UsersFacts&) = default;
};

// Counts the work of one process since its start. The other nodes take differences, and so know its load over time.
struct LoadFacts {
  uint64_t incarnation = 0, uptime_ms = 0;
  uint64_t commands = 0, log_syncs = 0;
  uint64_t busy_us = 0;      // The time in which the range loop was not idle.
  uint64_t connections = 0;  // The clients that are connected now.
  // The bucket counts of HistogramViews of the commands' durations, without the empty buckets at their ends.
  std::vector<uint64_t> reads = {}, writes = {};
  friend bool operator==(const LoadFacts&, const LoadFacts&) = default;
};

// How much room a node has for writes that add data. See DiskKeeper.
struct DiskFacts {
  // The numbers are sent, and must not change.
  enum class Part : uint8_t { kTables, kLog, kHeldFiles, kOtherPrograms };
  uint64_t room_bytes = 0;
  uint64_t scale_bytes = 0;  // The base for percentages of the disk: its size, or less if the node has little data.
  Part largest = Part::kTables;
  uint64_t largest_bytes = 0;
  friend bool operator==(const DiskFacts&, const DiskFacts&) = default;
};

// The memory of a node whose indexes and filters of SSTables do not all fit. See storage::StoreResources.
struct TableIndexFacts {
  uint64_t all_bytes = 0, least_bytes = 0;
  uint64_t bytes_max = 0;  // What the node's memory.budget allows them.
  friend bool operator==(const TableIndexFacts&, const TableIndexFacts&) = default;
};

struct NodeFacts {
  std::string version;
  uint64_t uptime_s = 0;
  uint64_t commands_per_s = 0;   // The commands that the node's clients send each second.
  uint64_t memory_bytes = 0;     // The resident memory of the process.
  uint64_t disk_bytes = 0;       // The disk space that the node uses.
  uint64_t disk_free_bytes = 0;  // The free space on the node's file system.
  uint64_t disk_size_bytes = 0;
  uint32_t level = kBuildLevel;  // The highest format version (cluster level) that the node's build can read.
  std::optional<TransactionFacts> transactions = {};
  UsersFacts users = {};
  std::optional<LoadFacts> load = {};
  // It is sent only together with `load`.
  std::optional<DiskFacts> disk = {};
  // Set only if the SSTable indexes exceed their memory. It is sent only together with `disk`.
  std::optional<TableIndexFacts> table_indexes = {};
  bool compactions_lag = false;  // See CompactionGauge. It is sent only together with `disk`.
  friend bool operator==(const NodeFacts&, const NodeFacts&) = default;
};

// A cluster setting for which a node has a value of its own, other than the stored one or else the default.
struct OwnSetting {
  std::string key, value;
  std::string origin;  // A file and line, a flag or a variable. "runtime": it was set for this node alone.
  friend bool operator==(const OwnSetting&, const OwnSetting&) = default;
};

// See GeneratedSecret.
struct SecretFacts {
  std::string id = {};               // A hash of the secret. Empty: the node has none.
  std::vector<NodeId> holders = {};  // The members that are known to have stored it, ascending.
  std::string secret = {};           // Empty once all members have it.
  friend bool operator==(const SecretFacts&, const SecretFacts&) = default;
};

// What lets the status compare the configurations of the nodes, and lets them agree on a peer secret.
struct ConfigFacts {
  std::vector<OwnSetting> own_settings = {};
  bool clients_need_login = false;
  bool peers_need_secret = false;
  SecretFacts generated = {};
  bool has_admin_token = false;
  friend bool operator==(const ConfigFacts&, const ConfigFacts&) = default;
};

}  // namespace cairn::server
