// The figures of the data plane and of one tablet, for operators.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "server/cluster/state/data_plane_metrics.h"
#include "server/ranges/convergent/host.h"
#include "server/ranges/snapshots.h"
#include "server/routing/follower_reads.h"
#include "server/routing/forward/forwarding.h"
#include "server/session/hub.h"
#include "storage/compaction/plan.h"
#include "storage/log/shared_log.h"
#include "storage/tablet/stats.h"
#include "storage/version/metrics.h"

namespace cairn::server {

// The references are to live counters. They are valid as long as the node is.
struct DataPlaneFacts {
  const DataPlaneMetrics& own;
  const ForwardingMetrics& forwarding;
  const FollowerReadMetrics& follower_reads;
  const ConvergentMetrics& convergent;
  uint64_t hint_bytes, retained_copy_bytes;
  const SnapshotMetrics& snapshots;
  const ClientLimitMetrics& closed_clients;
  const KeyspaceTimes& keyspace_times;
  size_t paused_clients;
  size_t slow_commands;
  const storage::SharedLogMetrics& log;
  const storage::TabletStoreMetrics& store;
  storage::StoreGauges gauges;
  storage::Amplification amplification;
  struct Deletions {
    uint64_t waiting, files, bytes, failures;
  } deletions;
};

struct TabletFacts {
  storage::TabletStats stats;
  storage::TreeShape shape;
  std::vector<storage::SstableInfo> tables;
  std::optional<storage::CompactionPlan> next;  // The compaction that the strategy would pick if none were running.
};

}  // namespace cairn::server
