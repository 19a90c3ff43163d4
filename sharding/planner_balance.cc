// How replicas and leaders spread over the nodes.
#include <algorithm>
#include <cmath>
#include <set>

#include "sharding/hash_ring.h"
#include "sharding/leader_places.h"
#include "sharding/placement.h"
#include "sharding/plan_draft.h"
#include "sharding/primary_zone.h"

namespace cairn::sharding {
namespace {
using Node = PlanDraft::Node;
using Range = PlanDraft::Range;

constexpr uint64_t kToleranceShare = 20;  // The policy kDynamic tolerates a deviation of 1/N from the mean.
constexpr size_t kRangesCompared = 16;    // How many candidate ranges are compared for one move.
constexpr size_t kDestinationsTried = 8;  // How many target nodes are tried for one source node.

uint64_t absolute_weight_difference(uint64_t a, uint64_t b) { return std::max(a, b) - std::min(a, b); }

// Returns a range with a weight near `wanted_weight` whose move clearly reduces the imbalance of the two nodes, or
// null.
Range* range_to_move(PlanDraft& draft, Node& from, const Node& to, uint64_t wanted_weight) {
  Range* best = nullptr;
  size_t compared = 0;
  for (size_t left = from.ranges.size(); left > 0 && compared < kRangesCompared; --left) {
    Range& range = *from.ranges[from.looked_at++ % from.ranges.size()];
    compared += best != nullptr ? 1 : 0;
    if (!range.free() || range.on(to.is->id) || 3 * range.weight > 2 * (from.weight - to.weight)) continue;
    if (!to.keeps_disk_percent_free(kRoomAfterMove, range.is->bytes)) continue;
    if (draft.crowding(range, to, &from) > draft.crowding(range, from, &from)) continue;
    if (move_empties_leader_location(draft, range, from, to)) continue;
    if (best == nullptr || absolute_weight_difference(range.weight, wanted_weight) <
                               absolute_weight_difference(best->weight, wanted_weight))
      best = &range;
  }
  return best;
}

std::string count_with_plural_noun(uint64_t count, const std::string& thing) {
  return std::to_string(count) + " " + thing + (count == 1 ? "" : "s");
}

// Explains a move with figures that an operator can verify. Weights would confuse, because small ranges are rounded up.
std::string describe_node_replicas_and_bytes(const Node& node) {
  return node_text(node.is->id) + " has " + count_with_plural_noun(node.replicas, "replica") +
         " of its keyspace with " + count_with_plural_noun(node.bytes, "byte");
}

std::string describe_node_imbalance(const PlanDraft& draft, const Node& from, const Node& to) {
  if (draft.options.policy == Rebalancing::kDynamic)
    return describe_node_replicas_and_bytes(from) + ", " + describe_node_replicas_and_bytes(to);
  return node_text(from.is->id) + " has " + std::to_string(from.weight) + " replicas of its keyspace, " +
         node_text(to.is->id) + " only " + std::to_string(to.weight);
}

// Moves a replica to one of its `owners` on the hash ring that is below its share, from a non-owner that is above its
// share.
void move_replica_to_ring_owner(PlanDraft& draft, const BalanceGroup& group, Range& range,
                                const std::vector<NodeId>& owners, double share) {
  for (const NodeId id : owners) {
    Node& to = draft.node(id);
    if (range.on(id) || !to.takes() || !draft.may_move(to) || static_cast<double>(to.weight + 1) > share) continue;
    if (!to.keeps_disk_percent_free(kRoomAfterMove, range.is->bytes)) continue;
    for (const NodeId holder : range.replicas) {
      Node& from = draft.node(holder);
      if (std::ranges::find(owners, holder) != owners.end() || !group.takes(from) || !draft.may_move(from)) continue;
      if (static_cast<double>(from.weight) <= share) continue;
      if (draft.crowding(range, to, &from) > draft.crowding(range, from, &from)) continue;
      if (move_empties_leader_location(draft, range, from, to)) continue;
      return draft.move(range, &from, &to, node_text(id) + " is next on the ring");
    }
  }
}

// Whether `other` is in a zone that the keyspace prefers to that of the range's leader.
bool has_better_zone_than_leader(PlanDraft& draft, const Range& range, NodeId other) {
  const auto rank = [&](NodeId id) { return std::ranges::find(range.is->leader_zones, draft.node(id).is->zone); };
  return !range.on(range.preferred) || rank(other) < rank(range.preferred);
}

// The weights of plan_leaders() rise in steps, so a load that wavers about a step would send leaders to and fro. This
// class has the same weights without steps, and agrees to a change of leader only if that gains more than noise could.
class SmoothWeights {
 public:
  explicit SmoothWeights(const PlanDraft& draft) : idle_(std::max<uint64_t>(draft.options.split_load / 2, 1)) {
    for (const Range& range : draft.ranges) add(range, range.preferred);
  }
  bool gains(const Range& range, NodeId to) {
    const Led from = led_[range.preferred.value];
    // Random arrivals make a command count fluctuate by its square root, which matters at low load.
    const double wavering = std::sqrt(static_cast<double>(from.load + led_[to.value].load + range.is->load));
    const uint64_t margin = idle_ / 4 + from.load / 8 + static_cast<uint64_t>(4 * wavering);
    return from.weight > led_[to.value].weight + idle_ + range.is->load + margin;
  }
  void hand_over(const Range& range, NodeId to) {
    Led& from = led_[range.preferred.value];
    from.weight -= idle_ + range.is->load;
    from.load -= range.is->load;
    --from.ranges;
    add(range, to);
  }
  // The words fit a leader, and also the replica of a convergent range that is asked first.
  std::string text_of(NodeId node) {
    const Led& led = led_[node.value];
    return node_text(node) + " has that role in " + count_with_plural_noun(led.ranges, "range") +
           " of its keyspace with " + count_with_plural_noun(led.load, "command") + " a second";
  }

 private:
  struct Led {
    uint64_t weight = 0, load = 0, ranges = 0;
  };
  void add(const Range& range, NodeId node) {
    led_[node.value].weight += idle_ + range.is->load;
    led_[node.value].load += range.is->load;
    ++led_[node.value].ranges;
  }

  const uint64_t idle_;  // The weight of an idle range, in commands a second.
  std::unordered_map<uint64_t, Led> led_;
};

// Moves replicas only from nodes above the mean weight to nodes below it, so that no replica moves twice.
void plan_weights_within(PlanDraft& draft, const BalanceGroup& group) {
  std::set<std::pair<uint64_t, Node*>> open;
  uint64_t sum = 0, count = 0;
  for (Node& node : draft.nodes) {
    if (!group.takes(node)) continue;
    sum += node.weight;
    ++count;
    if (draft.may_move(node)) open.emplace(node.weight, &node);
  }
  if (count < 2) return;
  const uint64_t mean = sum / count;
  const uint64_t tolerance = draft.options.policy == Rebalancing::kDynamic ? mean / kToleranceShare : 0;
  // An underfilled node that is at its limit of concurrent moves keeps its priority as a target.
  const bool lacks = std::ranges::any_of(
      draft.nodes, [&](const Node& node) { return group.takes(node) && node.weight < mean && !draft.may_move(node); });
  while (open.size() >= 2 && open.rbegin()->first > mean) {
    Node& from = *open.extract(std::prev(open.end())).value().second;
    size_t tried = 0;
    for (auto at = open.begin(); at != open.end() && at->first <= mean && tried < kDestinationsTried; ++at, ++tried) {
      Node& to = *at->second;
      if (lacks && to.weight == mean) break;
      // A node that is already receiving replicas is filled up to the mean, without the tolerance.
      if (from.weight <= mean + tolerance && to.weight + (to.moves > 0 ? 0 : tolerance) >= mean) break;
      Range* range = range_to_move(draft, from, to, (from.weight - to.weight) / 2);
      if (range == nullptr) continue;
      open.erase(at);
      draft.move(*range, &from, &to, describe_node_imbalance(draft, from, to));
      for (Node* node : {&from, &to}) {
        if (draft.may_move(*node)) open.emplace(node->weight, node);
      }
      break;
    }
  }
}

// The ring says which ranges a node gets, and its share says how many. plan_weights() evens out what chance has left.
void plan_ring_within(PlanDraft& draft, const BalanceGroup& group) {
  std::vector<RingNode> members;
  uint64_t replicas = 0;
  for (const Node& node : draft.nodes) {
    if (!group.takes(node)) continue;
    members.push_back({node.is->id, 1});
    replicas += node.weight;
  }
  if (members.empty()) return;
  const HashRing ring(members);
  const double share = static_cast<double>(replicas) / static_cast<double>(members.size());
  for (Range& range : draft.ranges) {
    if (!range.free()) continue;
    move_replica_to_ring_owner(draft, group, range, ring.owners(ring_place(range.is->first_slot), group.copies), share);
  }
}

}  // namespace

void plan_weights(PlanDraft& draft) {
  for (const BalanceGroup& group : balance_groups(draft)) plan_weights_within(draft, group);
}

void plan_ring(PlanDraft& draft) {
  for (const BalanceGroup& group : balance_groups(draft)) plan_ring_within(draft, group);
}

// Leaders spread evenly over the nodes that choose_leaders() allows. A busy range counts for several.
void plan_leaders(PlanDraft& draft) {
  const auto weight_of = [&](const Range& range) {
    return 1 + 2 * range.is->load / std::max<uint64_t>(draft.options.split_load, 1);
  };
  std::unordered_map<uint64_t, uint64_t> led;
  for (const Range& range : draft.ranges) led[range.preferred.value] += weight_of(range);
  SmoothWeights smooth(draft);
  const bool balances = draft.options.balance && !draft.merges_down;
  size_t changed = 0;
  for (Range& range : draft.ranges) {
    if (changed == draft.options.leaders_max) return;
    if (range.busy) continue;
    const LeaderChoice choice = choose_leaders(draft, range);
    if (choice.nodes.empty()) continue;
    const NodeId best = std::ranges::min(choice.nodes, {},
                                         [&](NodeId id) { return std::pair(!draft.node(id).takes(), led[id.value]); });
    if (!draft.node(best).takes()) continue;
    const uint64_t weight = weight_of(range), had = led[range.preferred.value], has = led[best.value];
    const bool must = !range.on(range.preferred) || !draft.node(range.preferred).stays();
    // leader_zones overrides an operator's earlier placement, but following the clients does not. Gathered leaders
    // leave a failed node together, wherever an operator has put them.
    const bool regathers = !must && !draft.gathering_nodes.empty() && !draft.node(range.preferred).is->may_lead;
    const bool strays = std::ranges::count(choice.nodes, range.preferred) == 0 && range.is->led &&
                        (!range.is->pinned || regathers || has_better_zone_than_leader(draft, range, best));
    const bool evens = balances && range.free() && had > has + weight && smooth.gains(range, best);
    if (!must && !strays && !evens) continue;
    draft.orders.push_back({.kind = Order::Kind::kLead,
                            .range = range.is->id,
                            .nodes = {best},
                            .reason = must     ? node_text(range.preferred) + " leads nothing any more"
                                      : strays ? choice.reason
                                               : smooth.text_of(range.preferred) + ", " + smooth.text_of(best)});
    smooth.hand_over(range, best);
    led[range.preferred.value] -= weight;
    led[best.value] += weight;
    ++changed;
  }
}

}  // namespace cairn::sharding
