// How replicas and leaders spread over the nodes.
#include <algorithm>
#include <set>

#include "base/checksum.h"
#include "sharding/hash_ring.h"
#include "sharding/plan_draft.h"

namespace cairn::sharding {
namespace {
using Node = PlanDraft::Node;
using Range = PlanDraft::Range;

constexpr uint64_t kToleranceShare = 20;  // kDynamic lets nodes differ from the mean by this share of it
constexpr size_t kRangesCompared = 16;    // for one move
constexpr size_t kDestinationsTried = 8;  // for one node

uint64_t distance(uint64_t a, uint64_t b) { return std::max(a, b) - std::min(a, b); }

// One that brings the two nodes clearly closer together; about `wanted` heavy. Null: there is none.
Range* range_to_move(PlanDraft& draft, Node& from, const Node& to, uint64_t wanted) {
  Range* best = nullptr;
  size_t compared = 0;
  for (size_t left = from.ranges.size(); left > 0 && compared < kRangesCompared; --left) {
    Range& range = *from.ranges[from.looked_at++ % from.ranges.size()];
    compared += best != nullptr ? 1 : 0;
    if (!range.free() || range.on(to.is->id) || 3 * range.weight > 2 * (from.weight - to.weight)) continue;
    if (draft.zone_mates(range, to, &from) > draft.zone_mates(range, from, &from)) continue;
    if (best == nullptr || distance(range.weight, wanted) < distance(best->weight, wanted)) best = &range;
  }
  return best;
}

std::string weights_text(const PlanDraft& draft, const Node& from, const Node& to) {
  const std::string weight = std::to_string(from.weight);
  const std::string has = draft.options.policy == Rebalancing::kDynamic ? " has a weight of " + weight + " bytes"
                                                                        : " has " + weight + " replicas";
  return node_text(from.is->id) + has + ", " + node_text(to.is->id) + " only " + std::to_string(to.weight);
}

// The next nodes on the ring that are not full, in different zones if there are enough.
class RingPlaces {
 public:
  RingPlaces(PlanDraft& draft, const std::vector<RingNode>& members)
      : draft_(draft), ring_(members), nodes_(members.size()), copies_(std::min<size_t>(draft.options.copies, nodes_)) {
    const size_t all = draft.ranges.size() * copies_;
    most_ = std::max((all + nodes_ - 1) / nodes_, 11 * all / (10 * nodes_));
  }

  std::vector<NodeId> next(const Range& range) {
    const uint64_t hash = hash64({}, range.is->first_slot);
    Range placed;
    take(ring_.owners(hash, 2 * copies_), placed, true, true);
    if (placed.replicas.size() < copies_) {
      const std::vector<NodeId> all = ring_.owners(hash, std::min(nodes_, kNodesWalked));
      take(all, placed, true, true);
      take(all, placed, true, false);
      take(all, placed, false, true);
      take(all, placed, false, false);
    }
    return placed.replicas;
  }

 private:
  static constexpr size_t kNodesWalked = 64;
  void take(const std::vector<NodeId>& candidates, Range& placed, bool by_zone, bool by_count) {
    for (const NodeId id : candidates) {
      if (placed.replicas.size() == copies_) return;
      if (placed.on(id) || (by_count && counts_[id.value] >= most_)) continue;
      if (by_zone && draft_.zone_mates(placed, draft_.node(id), nullptr) > 0) continue;
      placed.replicas.push_back(id);
      ++counts_[id.value];
    }
  }

  PlanDraft& draft_;
  const HashRing ring_;
  const size_t nodes_, copies_;
  size_t most_ = 0;  // replicas on a node
  std::unordered_map<uint64_t, size_t> counts_;
};

}  // namespace

// From nodes above the mean to nodes below it, so that nothing moves twice.
void plan_weights(PlanDraft& draft) {
  std::set<std::pair<uint64_t, Node*>> open;
  uint64_t sum = 0, count = 0;
  for (Node& node : draft.nodes) {
    if (!node.takes()) continue;
    sum += node.weight;
    ++count;
    if (draft.may_move(node)) open.emplace(node.weight, &node);
  }
  if (count < 2) return;
  const uint64_t mean = sum / count;
  const uint64_t tolerance = draft.options.policy == Rebalancing::kDynamic ? mean / kToleranceShare : 0;
  while (open.size() >= 2 && open.rbegin()->first > mean) {
    Node& from = *open.extract(std::prev(open.end())).value().second;
    size_t tried = 0;
    for (auto at = open.begin(); at != open.end() && at->first <= mean && tried < kDestinationsTried; ++at, ++tried) {
      Node& to = *at->second;
      // A node that has begun to fill goes on to the mean.
      if (from.weight <= mean + tolerance && to.weight + (to.moves > 0 ? 0 : tolerance) >= mean) break;
      Range* range = range_to_move(draft, from, to, (from.weight - to.weight) / 2);
      if (range == nullptr) continue;
      open.erase(at);
      draft.move(*range, &from, &to, weights_text(draft, from, to));
      for (Node* node : {&from, &to}) {
        if (draft.may_move(*node)) open.emplace(node->weight, node);
      }
      break;
    }
  }
}

void plan_ring(PlanDraft& draft) {
  std::vector<RingNode> members;
  for (const Node& node : draft.nodes) {
    if (node.stays()) members.push_back({node.is->id, 1});
  }
  if (members.empty()) return;
  RingPlaces places(draft, members);
  for (Range& range : draft.ranges) {
    const std::vector<NodeId> wanted = places.next(range);
    if (!range.free()) continue;
    const auto to = std::ranges::find_if(
        wanted, [&](NodeId id) { return !range.on(id) && draft.node(id).takes() && draft.may_move(draft.node(id)); });
    const auto from = std::ranges::find_if(range.replicas, [&](NodeId id) {
      return std::ranges::find(wanted, id) == wanted.end() && draft.may_move(draft.node(id));
    });
    if (to == wanted.end() || from == range.replicas.end()) continue;
    draft.move(range, &draft.node(*from), &draft.node(*to), node_text(*to) + " is next on the ring");
  }
}

// A busy range counts for several.
void plan_leaders(PlanDraft& draft) {
  const auto weight_of = [&](const Range& range) {
    return 1 + 2 * range.is->load / std::max<uint64_t>(draft.options.split_load, 1);
  };
  std::unordered_map<uint64_t, uint64_t> led;
  for (const Range& range : draft.ranges) led[range.preferred.value] += weight_of(range);
  size_t changed = 0;
  for (Range& range : draft.ranges) {
    if (changed == draft.options.leaders_max) return;
    if (range.busy) continue;
    const NodeId best = std::ranges::min(range.replicas, {},
                                         [&](NodeId id) { return std::pair(!draft.node(id).takes(), led[id.value]); });
    if (!draft.node(best).takes()) continue;
    const uint64_t weight = weight_of(range), had = led[range.preferred.value], has = led[best.value];
    const bool must = !range.on(range.preferred) || !draft.node(range.preferred).stays();
    if (!must && (!draft.options.balance || !range.free() || had <= has + weight)) continue;
    draft.orders.push_back({.kind = Order::Kind::kLead,
                            .range = range.is->id,
                            .nodes = {best},
                            .reason = must ? node_text(range.preferred) + " leads nothing any more"
                                           : node_text(range.preferred) + " leads a load of " + std::to_string(had) +
                                                 ", " + node_text(best) + " only " + std::to_string(has)});
    led[range.preferred.value] -= weight;
    led[best.value] += weight;
    ++changed;
  }
}

}  // namespace cairn::sharding
