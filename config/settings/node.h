// Settings for a node and its data. The server uses the structs in this folder directly.
#pragma once

#include <cstdint>
#include <string>

#include "base/types.h"
#include "config/settings/redirect.h"
#include "sharding/rebalancing.h"
#include "storage/tablet/options.h"

namespace cairn::config {

struct MoveLimits {
  uint32_t snapshots_at_once = 2;  // This node sends at most so many at a time.
  // Limits concurrent replica moves per node and keyspace. The value on the system range's leader applies.
  uint32_t per_node = 2;
};

// How cautious the node is about its links and its clock.
struct FailureSettings {
  // How long a node is distrusted after a slow or broken link. Each recurrence doubles the time.
  Duration probation_time = 5 * kSecond;
  bool lease_reads = false;         // True: a leader answers reads without a quorum, and so relies on its clock.
  Duration follower_staleness = 0;  // Reads on followers may be this old. 0: they are linearizable.
  Duration wait_for_outcome = 60 * kSecond;  // How long a write that may have been applied waits for its outcome.
};

struct NodeSettings {
  // The next four settings are read only once, by the node that creates the cluster.
  bool whole = false;               // Keeps the keyspace `default` in one range, so that commands may combine any keys.
  uint32_t ranges = 16;             // The initial number of ranges in the keyspace `default`.
  uint32_t replication_factor = 3;  // replicas of a range, at most the number of nodes
  sharding::Rebalancing rebalancing = sharding::Rebalancing::kDynamic;

  // For the balancing settings below, the values on the system range's leader apply.
  bool balance = true;
  // The replicas of a node that is unreachable for this long are rebuilt elsewhere.
  Duration replace_after = 1800 * kSecond;
  uint64_t split_bytes = uint64_t{1} << 30;
  uint64_t split_load = 20'000;  // A range is split above this many commands per second.
  Duration split_load_time = 60 * kSecond;
  // For this long after a decision about a range, it is not merged, and an operator's choice is not overridden.
  Duration settle_time = 3600 * kSecond;
  // Moves leadership to the node or zone that has received most of a range's commands for `follow_clients_time`. Each
  // leader uses its own node's values.
  bool follow_clients = true;
  Duration follow_clients_time = 20 * kSecond;

  std::string zone;
  // Limits the rate at which this node sends snapshots. 0 means no limit.
  uint64_t snapshot_bytes_per_second = 256u << 20;

  Duration wait_for_leader = 5 * kSecond;  // How long a command that was certainly not applied waits for a leader.
  FailureSettings failures;
  // The cluster's format level rises once all nodes have run a newer build for this long.
  Duration upgrade_delay = 600 * kSecond;
  RedirectMode redirect = RedirectMode::kAuto;
  std::string requirepass;
  // The largest size of the file that reserves disk space. See storage/io/disk_account.h.
  uint64_t reserve_bytes = uint64_t{1} << 40;
  uint64_t log_budget_bytes = 512u << 20;             // above it the tablets that pin the oldest segment are flushed
  Duration scrub_interval = 7 * 24 * 3600 * kSecond;  // between two scrubs of all replicas; 0: only on request
  storage::TabletStoreOptions store;
  // The configured text. The next two fields and the sizes in `store` are derived from it.
  std::string memory_budget = "auto";
  uint64_t memory_budget_bytes = 0;   // 0: the node has no budget.
  bool cache_follows_budget = false;  // The block cache gets what the budget leaves, up to store.block_cache_bytes.
  // Nobody has chosen the budget, and no control group enforces one. So one command alone may exceed it by any amount.
  bool lone_command_is_unbounded = false;
  std::string machine = {};  // Nodes with the same name here fail together. Empty: the node is alone.
  // The configured text. The next fields are derived from it and from the file system of data_dir.
  std::string disk_budget = "auto";
  uint64_t disk_budget_bytes = 0;  // 0: only the file system bounds the node's files.
  uint64_t volume_bytes = 0;       // The size of that file system. 0: it is not known.
  uint64_t log_segment_bytes_max = UINT64_MAX;
  MoveLimits moves;
};

}  // namespace cairn::config
