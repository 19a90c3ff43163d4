// The input (PlannerFacts) and output (DirectoryChange) of the planner, which runs on the leader of the system range.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/types.h"
#include "config/settings/node.h"
#include "consensus/replicated_log.h"
#include "server/cluster/planner/workload_history.h"
#include "server/cluster/state/directory.h"
#include "server/cluster/wire/range_facts.h"

namespace cairn::server {

// A node, as the planning node sees it.
struct PlannedNode {
  bool reachable = false;
  bool leaving = false;            // The node is shutting down gracefully.
  bool has_room = true;            // False: the node's disk is full.
  std::vector<NodeId> hears = {};  // The nodes that this one reaches.
  uint32_t level = kOldestLevel;   // The highest format version (cluster level) that the node's build can read.
  Duration silent_for = 0;  // For this long neither the planning node nor a node that it reaches has heard this one.
  std::optional<std::string> zone = {};  // The zone that the node has reported.
  std::string machine = {};              // The machine that the node has reported together with its zone.
  bool on_probation = false;             // The node should lead no range, after recent faults. See NetworkDiagnosis.
  bool heard = false;                    // The node runs, even if it is not reachable.
  uint64_t room_bytes = UINT64_MAX, disk_bytes = 0;  // See sharding::NodeCondition.
  bool has_slow_disk = false;
  bool loop_is_full = false;  // The node's event loop is saturated, and it wants fewer leaderships. See LoopRelief.
  // For each range whose new replica on this node cannot get the data: the unreachable node for which it waits.
  std::map<RangeId, NodeId> waits = {};
  bool has_corrupt_metadata = false;  // The node has reported its replica of the system range as corrupt.

  // Whether the node has reported its zone and machine, and its record has them.
  bool is_located_by(const NodeRecord& record) const { return zone == record.zone && machine == record.machine; }
};

struct PlannerFacts {
  NodeId self;
  Instant now = 0;
  uint64_t wall_ms = 0;
  const Directory* directory = nullptr;
  const consensus::Status* group0 = nullptr;
  // This node leads the system range, and has taken a write that `directory` does not show yet. A step that replaces a
  // row which clients write too, or that such a row could forbid, waits for it.
  bool has_unapplied_writes = false;
  const config::NodeSettings* settings = nullptr;
  // Only a node that was told to create a cluster has this: the first records of the cluster and of the node.
  std::optional<std::pair<ClusterRecord, NodeRecord>> bootstrap_check;
  // All nodes of the cluster. The entry of the planning node itself leaves `reachable`, `leaving` and `hears` unset.
  std::map<NodeId, PlannedNode> nodes;
  // The last leader of a range that this node has heard of, or 0.
  std::function<NodeId(RangeId)> leader_of = [](RangeId) { return NodeId{}; };
  // The nodes that the operator has declared lost on this node. Null: none.
  const std::set<NodeId>* given_up = nullptr;
  LogIndex fence_index_at_takeover;  // See Identity.
  const FactsByRange* ranges = nullptr;
  uint64_t ranges_version = 0;  // This number rises when `ranges` changes.
  const WorkloadHistory* traffic = nullptr;
  // Every node applies every write of the system range. So in a large cluster a move that has ended waits this long for
  // others, and one write records them all.
  Duration gather_moves_for = 0;

  const PlannedNode& node(NodeId id) const {
    static const PlannedNode kUnknown;
    const auto found = nodes.find(id);
    return found == nodes.end() ? kUnknown : found->second;
  }
  bool reaches(NodeId id) const { return id == self || node(id).reachable; }
  bool is_dead(NodeId id) const { return node(id).silent_for >= settings->replace_after; }
  // Whether the node would get and keep a leadership just now.
  bool can_lead(NodeId id) const {
    const PlannedNode& seen = node(id);
    const auto record = directory->nodes().find(id);
    return record != directory->nodes().end() && record->second.membership == Membership::kUp && reaches(id) &&
           seen.has_room && !seen.leaving && !seen.on_probation && !seen.has_slow_disk;
  }
  // The facts that the range's leader has reported. Null: no reachable leader has reported the range in its present
  // generation.
  const RangeFacts* led(const sharding::RangeDescriptor& row) const {
    const auto found = ranges->find(row.id);
    const bool holds =
        found != ranges->end() && found->second.generation == row.generation && reaches(found->second.leader);
    return holds ? &found->second : nullptr;
  }
  // The size of one copy of the keyspace, as far as the leaders of its ranges have reported it.
  uint64_t bytes_of(KeyspaceId keyspace) const {
    uint64_t bytes = 0;
    for (const auto& span : directory->range_map().spans(keyspace)) {
      if (const RangeFacts* known = led(*directory->find_range(span.range))) bytes += known->bytes;
    }
    return bytes;
  }
  // Classifies the keyspace's recent workload. None: it is not known.
  std::optional<WorkloadHistory::Verdict> traffic_of(KeyspaceId keyspace) const {
    if (traffic == nullptr || !directory->cluster()) return std::nullopt;
    return traffic->classify_workload(keyspace, directory->cluster()->crossing.contains(keyspace), *settings, now);
  }
};

// A change of the directory, which is written atomically.
struct DirectoryChange {
  std::map<RangeId, std::optional<sharding::RangeDescriptor>> ranges;  // An empty optional deletes the range's row.
  std::vector<NodeRecord> nodes;
  std::map<KeyspaceId, std::optional<KeyspaceRecord>> keyspaces;
  std::map<KeyspaceId, IndexRecord> indexes;
  std::map<KeyspaceId, std::string> feeds;  // Each is an encoded Feed.
  std::optional<ClusterRecord> cluster;
  std::optional<std::string> key_moves;  // It is an encoded KeyMoves.
  std::vector<std::string> events;       // Sentences that describe the change, for the log and for the operator.
  bool empty() const {
    return ranges.empty() && nodes.empty() && keyspaces.empty() && indexes.empty() && feeds.empty() && !cluster &&
           !key_moves;
  }
};

}  // namespace cairn::server
