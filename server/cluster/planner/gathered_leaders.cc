#include "server/cluster/planner/gathered_leaders.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "sharding/leader_gathering.h"

namespace cairn::server {
namespace {
using GatheringNodes = std::map<KeyspaceId, NodeId>;

GatheringNodes& gathering_nodes_to_change(const Directory& directory, DirectoryChange& change) {
  if (!change.cluster) change.cluster = directory.cluster();
  return change.cluster->gathered;
}

std::string name_of_gathered_keyspace(const Directory& directory, KeyspaceId keyspace) {
  return is_default(keyspace) ? "default" : directory.keyspace(keyspace).name;
}

bool is_gathering_enabled(const PlannerFacts& facts) {
  return facts.settings->balance && facts.settings->follow_clients && facts.directory->cluster() &&
         facts.traffic != nullptr;
}

HealthMessage gathered_leader_message(const PlannerFacts& facts, KeyspaceId keyspace, NodeId node) {
  const Directory& directory = *facts.directory;
  const auto spans = directory.range_map().spans(keyspace);
  const auto led_there = std::ranges::count_if(spans, [&](const sharding::RangeMap::Span& span) {
    const RangeFacts* led = facts.led(*directory.find_range(span.range));
    return led != nullptr && led->leader == node;
  });
  const std::string outcome =
      facts.node(node).loop_is_full
          ? fmt::format("but its leaders are spread, because the event loop of node {} was saturated", node.value)
          : fmt::format("so its leaders gather on node {}, which leads {} of {}", node.value, led_there, spans.size());
  return {"leaders_together", false,
          fmt::format("many commands of keyspace {} span ranges, {}", name_of_gathered_keyspace(directory, keyspace),
                      outcome),
          "Such commands are fastest when one node leads their ranges. To use all nodes, give the keys that are used "
          "together one {tag}."};
}
}  // namespace

void plan_leader_gathering(const PlannerFacts& facts, KeyspaceId keyspace, sharding::ClusterFacts& cluster,
                           DirectoryChange& change) {
  const Directory& directory = *facts.directory;
  const GatheringNodes& gathered = (change.cluster ? change.cluster : directory.cluster())->gathered;
  const auto known = gathered.find(keyspace);
  const bool was_gathered = known != gathered.end();
  const NodeId before = was_gathered ? known->second : NodeId{};
  // The temporary load of an import or a restore neither gathers leaders nor spreads them.
  const bool gathers = is_gathering_enabled(facts) &&
                       (directory.import_of(keyspace) != 0 ? was_gathered
                                                           : facts.traffic->wants_leaders_together(
                                                                 keyspace, was_gathered, *facts.settings, facts.now));
  cluster.gathering_node = {};
  if (gathers && cluster.ranges.size() > 1) {
    std::map<NodeId, size_t> others;
    for (const auto& [id, node] : gathered) others[node] += id != keyspace ? 1 : 0;
    cluster.gathering_node = before;
    cluster.gathering_node = sharding::choose_gathering_node(cluster, others);
  }
  const NodeId after = cluster.gathering_node;
  if (gathers == was_gathered && after == before) return;
  if (gathers) {
    gathering_nodes_to_change(directory, change)[keyspace] = after;
  } else {
    gathering_nodes_to_change(directory, change).erase(keyspace);
  }
  const std::string name = name_of_gathered_keyspace(directory, keyspace);
  if (after.value != 0) {
    change.events.push_back(fmt::format("the leaders of keyspace {} gather on node {}", name, after.value));
  } else if (before.value != 0 && !gathers) {
    change.events.push_back(fmt::format("the leaders of keyspace {} are no longer kept together", name));
  }
}

void forget_gathering_of_deleted_keyspaces(const Directory& directory, DirectoryChange& change) {
  for (const auto& [keyspace, node] : directory.cluster()->gathered) {
    if (!directory.keyspaces().contains(keyspace)) gathering_nodes_to_change(directory, change).erase(keyspace);
  }
}

std::vector<HealthMessage> gathered_leader_messages(const PlannerFacts& facts) {
  std::vector<HealthMessage> notes;
  if (!facts.directory->cluster()) return notes;
  for (const auto& [keyspace, node] : facts.directory->cluster()->gathered) {
    if (node.value != 0 && facts.directory->keyspaces().contains(keyspace))
      notes.push_back(gathered_leader_message(facts, keyspace, node));
  }
  return notes;
}

}  // namespace cairn::server
