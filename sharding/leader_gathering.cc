#include "sharding/leader_gathering.h"

#include <algorithm>
#include <optional>
#include <tuple>

namespace cairn::sharding {
namespace {
// Three nodes cover a cluster of five. On more nodes than that, hardly any command would find all its leaders together.
constexpr size_t kGatheringNodesMax = 3;

using RangeConditions = std::vector<const RangeCondition*>;

// What one node has of a set of ranges.
struct Holdings {
  size_t replicas = 0, leaders = 0;
  size_t pinned_leaders = 0;  // An operator has put these leaders here.
};

RangeConditions all_ranges_of(const ClusterFacts& facts) {
  RangeConditions ranges;
  ranges.reserve(facts.ranges.size());
  for (const RangeCondition& range : facts.ranges) ranges.push_back(&range);
  return ranges;
}

std::map<NodeId, Holdings> count_holdings(const RangeConditions& ranges) {
  std::map<NodeId, Holdings> holdings;
  for (const RangeCondition* range : ranges) {
    for (const NodeId id : range->replicas) ++holdings[id].replicas;
    ++holdings[range->preferred].leaders;
    holdings[range->preferred].pinned_leaders += range->pinned ? 1 : 0;
  }
  return holdings;
}

bool can_lead_gathered_ranges(const NodeCondition& node) {
  return node.may_lead && node.role == NodeCondition::Role::kUp;
}

// The keyspace's first leader zone gets the highest number, and a zone that it does not name gets 0.
ptrdiff_t zone_preference(const ClusterFacts& facts, const NodeCondition& node) {
  const std::vector<std::string>& zones = facts.ranges.front().leader_zones;
  return zones.end() - std::ranges::find(zones, node.zone);
}

// Returns the node or zone of the keyspace's clients, or an empty one. `present` stays as long as any range names it,
// because the loads of the ranges waver, while each range's own choice is steady.
template <class Place>
Place place_of_most_clients(const ClusterFacts& facts, Place RangeCondition::*clients, const Place& present) {
  std::map<Place, uint64_t> loads;
  uint64_t total = 0;
  for (const RangeCondition& range : facts.ranges) {
    total += range.load;
    if (range.*clients != Place()) loads[range.*clients] += range.load;
  }
  if (loads.contains(present)) return present;
  const auto most = std::ranges::find_if(loads, [&](const auto& entry) { return 2 * entry.second > total; });
  return most != loads.end() ? most->first : Place();
}

// Returns the node with the highest rank among those for which `rank_of` returns one, or 0.
template <class RankOf>
NodeId highest_ranked_node(const ClusterFacts& facts, RankOf rank_of) {
  NodeId best;
  decltype(rank_of(facts.nodes.front())) best_rank;
  for (const NodeCondition& node : facts.nodes) {
    if (const auto rank = rank_of(node); rank > best_rank) {
      best = node.id;
      best_rank = rank;
    }
  }
  return best;
}
}  // namespace

NodeId choose_gathering_node(const ClusterFacts& facts, const std::map<NodeId, size_t>& other_keyspaces) {
  const NodeId present = facts.gathering_node;
  if (facts.ranges.empty()) return present;
  const auto found = std::ranges::find(facts.nodes, present, &NodeCondition::id);
  const NodeId clients_node = place_of_most_clients(facts, &RangeCondition::clients_node, present);
  const std::string clients_zone =
      place_of_most_clients(facts, &RangeCondition::clients_zone, found != facts.nodes.end() ? found->zone : "");
  std::map<NodeId, Holdings> holdings = count_holdings(all_ranges_of(facts));
  size_t most_replicas = 0;
  for (const auto& [id, has] : holdings) most_replicas = std::max(most_replicas, has.replicas);

  const NodeId best = highest_ranked_node(facts, [&](const NodeCondition& node) {
    const Holdings& has = holdings[node.id];
    const auto others = other_keyspaces.find(node.id);
    const std::tuple rank(zone_preference(facts, node), 2 * has.pinned_leaders > facts.ranges.size(),
                          node.id == clients_node, !clients_zone.empty() && node.zone == clients_zone,
                          2 * has.replicas >= most_replicas,
                          SIZE_MAX - (others != other_keyspaces.end() ? others->second : 0), node.id == present,
                          has.replicas, has.leaders);
    // The present node stays while it is saturated, because it measures whether spreading the leaders has helped.
    const bool has_capacity = node.id == present || (node.takes_replicas && !node.loop_is_full);
    return can_lead_gathered_ranges(node) && has_capacity ? std::optional(rank) : std::nullopt;
  });
  return best.value != 0 ? best : present;
}

std::vector<NodeId> choose_gathering_nodes(const ClusterFacts& facts) {
  const auto first = std::ranges::find(facts.nodes, facts.gathering_node, &NodeCondition::id);
  if (first == facts.nodes.end() || first->loop_is_full) return {};
  std::vector<NodeId> chosen{first->id};
  RangeConditions rest = all_ranges_of(facts);
  while (chosen.size() < kGatheringNodesMax) {
    std::erase_if(rest, [&](const auto* range) { return std::ranges::binary_search(range->replicas, chosen.back()); });
    std::map<NodeId, Holdings> holdings = count_holdings(rest);
    const NodeId next = highest_ranked_node(facts, [&](const NodeCondition& node) {
      const Holdings& has = holdings[node.id];
      const bool fits = has.replicas != 0 && can_lead_gathered_ranges(node) && !node.loop_is_full;
      return fits ? std::optional(std::tuple(zone_preference(facts, node), node.zone == first->zone, has.replicas))
                  : std::nullopt;
    });
    if (next.value == 0) break;
    chosen.push_back(next);
  }
  return chosen;
}

}  // namespace cairn::sharding
