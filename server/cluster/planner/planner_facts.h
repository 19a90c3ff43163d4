// What the leader of group 0 decides by, and what it decides.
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
#include "server/cluster/planner/traffic_watch.h"
#include "server/cluster/state/directory.h"
#include "server/cluster/wire/range_facts.h"

namespace cairn::server {

// A node, as it looks from here.
struct PlannedNode {
  bool reachable = false;
  bool leaving = false;                  // it is being stopped in order
  bool has_room = true;                  // false: its disk is full
  std::vector<NodeId> hears = {};        // whom it reaches itself
  uint32_t level = kFirstLevel;          // that its build can read
  Duration silent_for = 0;               // no node that is reached from here has heard it for so long
  std::optional<std::string> zone = {};  // as it has said
};

struct PlannerFacts {
  NodeId self;
  Instant now = 0;
  uint64_t wall_ms = 0;
  const Directory* directory = nullptr;
  const consensus::Status* group0 = nullptr;
  const config::NodeSettings* settings = nullptr;
  // Of a node that was told to create a cluster: what to write about the cluster and about itself.
  std::optional<std::pair<ClusterRecord, NodeRecord>> founding;
  std::map<NodeId, PlannedNode> nodes;  // this one among them, without `reachable`, `leaving` and `hears`
  std::function<NodeId(RangeId)> leader_of = [](RangeId) { return NodeId{}; };  // as far as it is known here
  const std::set<NodeId>* given_up = nullptr;  // by the operator of this node; null: none
  const FactsByRange* ranges = nullptr;
  uint64_t ranges_version = 0;  // rises when they change
  const TrafficWatch* traffic = nullptr;

  const PlannedNode& node(NodeId id) const {
    static const PlannedNode kUnknown;
    const auto found = nodes.find(id);
    return found == nodes.end() ? kUnknown : found->second;
  }
  bool reaches(NodeId id) const { return id == self || node(id).reachable; }
  bool is_dead(NodeId id) const { return node(id).silent_for >= settings->replace_after; }
  // Null: no leader that is reached has reported the range as its row has it.
  const RangeFacts* led(const sharding::RangeDescriptor& row) const {
    const auto found = ranges->find(row.id);
    const bool holds =
        found != ranges->end() && found->second.generation == row.generation && reaches(found->second.leader);
    return holds ? &found->second : nullptr;
  }
  // None: the cluster is below the level from which ranges report their kinds of commands.
  std::optional<TrafficWatch::Verdict> traffic_of(KeyspaceId keyspace) const {
    if (traffic == nullptr || directory->level() < kSoleRangeLevel) return std::nullopt;
    return traffic->judge(keyspace, directory->cluster()->crossing.contains(keyspace), *settings, now);
  }
};

// Rows that are written as one.
struct DirectoryChange {
  std::map<RangeId, std::optional<sharding::RangeDescriptor>> ranges;  // none: the row goes
  std::vector<NodeRecord> nodes;
  std::map<KeyspaceId, std::optional<KeyspaceRecord>> keyspaces;
  std::map<KeyspaceId, IndexRecord> indexes;
  std::optional<ClusterRecord> cluster;
  std::vector<std::string> events;  // for people
  bool empty() const { return ranges.empty() && nodes.empty() && keyspaces.empty() && indexes.empty() && !cluster; }
};

}  // namespace cairn::server
