// What the configuration decides about a node and its data. The server uses the structs of this folder as they are.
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
  uint32_t per_node = 2;           // The leader of group 0 plans by its own value, for each keyspace.
};

// How cautious the node is about its links and its clock.
struct FailureSettings {
  Duration probation_time = 5 * kSecond;  // The first probation after a slow or broken link. Each relapse doubles it.
  bool lease_reads = true;                // False: a leader confirms every read with a quorum, and relies on no clock.
};

struct NodeSettings {
  // The node that creates the cluster uses these four once.
  bool whole = false;               // `default` is one range: any command on any keys
  uint32_t ranges = 16;             // of `default`
  uint32_t replication_factor = 3;  // replicas of a range, at most the number of nodes
  sharding::Rebalancing rebalancing = sharding::Rebalancing::kDynamic;

  // The leader of group 0 goes by its own.
  bool balance = true;
  Duration replace_after = 1800 * kSecond;  // of silence
  uint64_t split_bytes = uint64_t{1} << 30;
  uint64_t split_load = 20'000;  // commands a second
  Duration split_load_time = 60 * kSecond;
  Duration settle_time = 3600 * kSecond;  // after a decision: no merge, and an operator's choice stands
  // Leaders go to the node or zone through which most commands have come for this time. Each leader goes by its own.
  bool follow_clients = true;
  Duration follow_clients_time = 20 * kSecond;

  std::string zone;
  uint64_t snapshot_bytes_per_second = 256u << 20;  // that this node sends; 0: no limit

  Duration wait_for_leader = 5 * kSecond;  // for a command that was certainly not applied
  FailureSettings failures;
  Duration upgrade_delay = 600 * kSecond;  // all nodes run a newer build for so long; then the level rises
  RedirectMode redirect = RedirectMode::kAuto;
  std::string requirepass;
  uint64_t reserve_bytes = uint64_t{1} << 40;  // kept back for a full disk at most: see storage/io/disk_account.h
  uint64_t log_budget_bytes = 512u << 20;      // above it the tablets that pin the oldest segment are flushed
  Duration scrub_interval = 7 * 24 * 3600 * kSecond;  // between two scrubs of all replicas; 0: only on request
  storage::TabletStoreOptions store;
  // The first is as the configuration states it. The two below, and the sizes in `store`, follow from it.
  std::string memory_budget = "auto";
  uint64_t memory_budget_bytes = 0;   // 0: the node has no budget.
  bool cache_follows_budget = false;  // The block cache gets what the budget leaves, up to store.block_cache_bytes.
  // Nobody has chosen the budget, and no control group enforces one. So one command alone may exceed it by any amount.
  bool lone_command_is_unbounded = false;
  std::string machine = {};  // Nodes with the same name here fail together. Empty: the node is alone.
  // The first is as the configuration states it. The others follow from it, and from the file system of data_dir.
  std::string disk_budget = "auto";
  uint64_t disk_budget_bytes = 0;  // 0: only the file system bounds the node's files.
  uint64_t volume_bytes = 0;       // The size of that file system. 0: it is not known.
  uint64_t log_segment_bytes_max = UINT64_MAX;
  MoveLimits moves;
};

}  // namespace cairn::config
