#include "sharding/ring_order.h"

#include <algorithm>
#include <array>

#include "sharding/crowding.h"
#include "sharding/placement.h"

namespace cairn::sharding {

uint64_t RingOrder::distance(uint32_t first_slot, NodeId node) {
  const std::array alone{RingNode{node}};
  const auto points = virtual_nodes_.try_emplace(node, alone).first->second.points();
  const uint64_t place = ring_place(first_slot);
  const auto next = std::ranges::lower_bound(points, place, {}, &HashRing::Point::hash);
  return (next == points.end() ? points.front() : *next).hash - place;  // The subtraction wraps like the ring.
}

std::vector<NodeId> RingOrder::owners(uint32_t first_slot, std::vector<const NodeCondition*> nodes, size_t copies) {
  std::vector<std::pair<Crowding, uint64_t>> ranks;
  ranks.reserve(nodes.size());
  for (const NodeCondition* node : nodes) ranks.emplace_back(Crowding(), distance(first_slot, node->id));
  std::vector<NodeId> chosen;
  while (chosen.size() < copies && !nodes.empty()) {
    const auto best = std::ranges::min_element(ranks) - ranks.begin();
    const NodeCondition& owner = **(nodes.begin() + best);
    chosen.push_back(owner.id);
    nodes.erase(nodes.begin() + best);
    ranks.erase(ranks.begin() + best);
    for (size_t i = 0; i < nodes.size(); ++i) ranks[i].first.add(*nodes[i], owner);
  }
  return chosen;
}

}  // namespace cairn::sharding
