#include "server/cluster/planner.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "sharding/placement.h"

namespace cairn::server {
namespace {
constexpr size_t kSystemVotersMax = 5;
constexpr uint64_t kPromotionLag = 128;       // entries a learner may be behind when it becomes a voter
constexpr Duration kOwnerBack = 3 * kSecond;  // reachable without a break for so long: advertised again

bool reachable(const PlannerFacts& facts, NodeId node) {
  const auto found = facts.nodes.find(node);
  return found != facts.nodes.end() && found->second.reachable;
}

// Members become learners of group 0; learners that are caught up become voters, up to five. One change at a time.
// nullopt: the membership is as it should be.
std::optional<PlannedStep> membership(const PlannerFacts& facts) {
  const consensus::Configuration& configuration = facts.group0->configuration;
  if (configuration.joint()) return PlannedStep{};
  for (const auto& [id, record] : facts.directory->nodes()) {
    if (configuration.find(id) != nullptr) continue;
    consensus::ChangeConfig change{configuration.voters, configuration.learners};
    change.learners.push_back({id, ReplicaId{id.value}});
    std::sort(change.learners.begin(), change.learners.end());
    return change;
  }
  if (configuration.voters.size() >= kSystemVotersMax) return std::nullopt;
  for (const consensus::PeerStatus& peer : facts.group0->peers) {
    if (peer.voter || peer.snapshotting || !reachable(facts, peer.member.node)) continue;
    if (peer.match.value + kPromotionLag < facts.group0->commit.value || peer.match.value == 0) continue;
    consensus::ChangeConfig change{configuration.voters, configuration.learners};
    change.voters.push_back(peer.member);
    std::erase(change.learners, peer.member);
    std::sort(change.voters.begin(), change.voters.end());
    return change;
  }
  return std::nullopt;
}

// Once, in one entry that carries each range's full initial configuration. nullopt: the ranges exist.
std::optional<PlannedStep> first_ranges(const PlannerFacts& facts) {
  const Directory& directory = *facts.directory;
  if (!directory.ranges().empty()) return std::nullopt;
  const ClusterRecord& cluster = *directory.cluster();
  const size_t wanted = std::min<size_t>(cluster.initial_nodes, kSystemVotersMax);
  if (directory.nodes().size() < cluster.initial_nodes || facts.group0->configuration.voters.size() < wanted) {
    return PlannedStep{};
  }
  std::vector<NodeId> nodes;
  for (const auto& [id, record] : directory.nodes()) nodes.push_back(id);
  const auto placed = sharding::plan_placement(nodes, cluster.ranges, cluster.replication_factor);
  SystemRows step;
  step.rows.emplace_back(slot_map_row_key(), "");
  sharding::SlotMap map;
  map.version = 1;
  for (size_t i = 0; i < placed.size(); ++i) {
    const sharding::PlacedRange& place = placed[i];
    std::vector<std::pair<NodeId, ReplicaId>> members;
    for (const NodeId node : place.replicas) members.emplace_back(node, ReplicaId{members.size() + 1});
    sharding::RangeDescriptor range = sharding::make_slot_range({i + 1}, "default", KeyspaceId{0}, place.first_slot,
                                                                place.last_slot, std::move(members));
    range.whole = cluster.whole;
    map.owners.push_back({range.first_slot, range.last_slot, range.id, place.preferred_leader});
    sharding::encode(step.rows.emplace_back(range_row_key(range.id), "").second, range);
  }
  sharding::encode(step.rows.front().second, map);
  step.event = fmt::format("creating {} ranges on {} nodes", placed.size(), nodes.size());
  return step;
}

// Nodes by how many of those that this node hears, itself among them, hear them.
std::map<NodeId, size_t> hearers(const PlannerFacts& facts, size_t& alive) {
  std::map<NodeId, size_t> heard_by;
  alive = 1;
  for (const auto& [id, node] : facts.nodes) {
    if (!node.reachable) continue;
    ++alive;
    ++heard_by[id];  // by this node
    for (const NodeId other : node.hears) {
      if (other != id) ++heard_by[other];
    }
  }
  return heard_by;
}
}  // namespace

PlannedStep Planner::next(const PlannerFacts& facts) {
  if (!facts.directory->cluster()) {
    if (!facts.founding) return {};
    const auto& [cluster, self] = *facts.founding;
    return SystemRows{{{cluster_row_key(), cluster.encode()}, {node_row_key(self.id), self.encode()}}, ""};
  }
  if (auto step = membership(facts)) return std::move(*step);
  if (auto step = first_ranges(facts)) return std::move(*step);
  if (auto step = higher_level(facts)) return std::move(*step);
  return new_slot_map(facts);
}

// Until the delay is over, an operator can go back to the older build.
std::optional<PlannedStep> Planner::higher_level(const PlannerFacts& facts) {
  if (facts.directory->level() >= kBuildLevel) return std::nullopt;
  uint32_t level = kBuildLevel;
  for (const auto& [id, record] : facts.directory->nodes()) {
    const auto found = facts.nodes.find(id);
    level = std::min(level, found != facts.nodes.end() ? found->second.level : kFirstLevel);
  }
  const std::pair readable(facts.group0->term, level);
  if (std::exchange(readable_, readable) != readable) readable_since_ = facts.now;
  if (level <= facts.directory->level() || facts.now - readable_since_ < facts.upgrade_delay) return std::nullopt;
  ClusterRecord cluster = *facts.directory->cluster();
  cluster.level = level;
  return SystemRows{{{cluster_row_key(), cluster.encode()}}, fmt::format("the cluster rises to level {}", level)};
}

// Advertised owners change when a node is unreachable from a quorum of nodes or has a full disk, and back when it has
// returned, or has room, for a while.
PlannedStep Planner::new_slot_map(const PlannerFacts& facts) {
  const Directory& directory = *facts.directory;
  size_t alive = 0;
  std::map<NodeId, size_t> heard_by = hearers(facts, alive);
  std::map<NodeId, sharding::NodeFacts> states;
  for (const auto& [id, record] : directory.nodes()) {
    const auto found = facts.nodes.find(id);
    const PlannedNode node = found != facts.nodes.end() ? found->second : PlannedNode{};
    // Heard by most of those that this node hears, itself counted with those it hears.
    const bool reached = id == facts.self || (node.reachable && !node.leaving && 2 * (heard_by[id] + 1) > alive);
    const bool serves = reached && node.has_room;
    const auto [since, fresh] = serving_.try_emplace(id, std::pair(serves, facts.now));
    if (!fresh && since->second.first != serves) since->second = {serves, facts.now};
    states[id] = {serves, facts.now - since->second.second};
  }
  // The placement of the ranges' creation, found again from what they were created with.
  std::set<NodeId> members;
  std::vector<sharding::RangeFacts> ranges;
  for (const auto& [id, range] : directory.ranges()) {
    sharding::RangeFacts range_facts{range.first_slot, range.last_slot, id, {}, {}, {}};
    for (const auto& [node, replica] : range.members) {
      range_facts.replicas.push_back(node);
      members.insert(node);
    }
    if (const auto leader = facts.leaders.find(id); leader != facts.leaders.end()) range_facts.leader = leader->second;
    ranges.push_back(std::move(range_facts));
  }
  const std::vector<NodeId> nodes(members.begin(), members.end());
  if (nodes != placed_on_ || ranges.size() != placed_.size()) {
    placed_on_ = nodes;
    placed_ =
        sharding::plan_placement(nodes, static_cast<uint32_t>(ranges.size()), directory.cluster()->replication_factor);
  }
  for (size_t i = 0; i < ranges.size() && i < placed_.size(); ++i) ranges[i].preferred = placed_[i].preferred_leader;
  const auto next = sharding::next_slot_map(directory.slot_map(), ranges, states, {.return_after = kOwnerBack});
  if (!next) return {};
  SystemRows step;
  sharding::encode(step.rows.emplace_back(slot_map_row_key(), "").second, *next);
  step.event = fmt::format("slot map version {}", next->version);
  return step;
}

}  // namespace cairn::server
