// The planner's entry point, and the phases that protect data: repairs, disk space and failure domains.
#include "sharding/planner.h"

#include <algorithm>
#include <set>
#include <tuple>

#include "sharding/leader_gathering.h"
#include "sharding/plan_draft.h"
#include "sharding/primary_zone.h"

namespace cairn::sharding {
namespace {
using Role = NodeCondition::Role;

// Every range weighs at least 1/N of a full one, so that empty ranges are spread too.
constexpr uint64_t kLightestShare = 64;
constexpr size_t kBusyDestinationsMax = 1024;

// The emptiest node among those where a copy would be least crowded. Null: none can take it.
PlanDraft::Node* best_node_for_new_replica(PlanDraft& draft, const PlanDraft::Range& range,
                                           const PlanDraft::Node* from) {
  PlanDraft::Node* best = nullptr;
  std::tuple<Crowding, bool, uint64_t> best_rank;
  for (PlanDraft::Node& node : draft.nodes) {
    if (!node.takes() || range.on(node.is->id) || !node.keeps_disk_percent_free(0, range.is->bytes)) continue;
    const std::tuple rank(draft.crowding(range, node, from),
                          !node.keeps_disk_percent_free(kRoomAfterMove, range.is->bytes),
                          draft.placement_cost(range, node));
    if (best != nullptr && rank >= best_rank) continue;
    best = &node;
    best_rank = rank;
  }
  return best;
}

// The best destination, if it has a move to spare. A search looks at every node, so a plan stops searching when it has
// met many busy ones. The next plan follows when their moves end.
PlanDraft::Node* best_replica_node_unless_busy(PlanDraft& draft, const PlanDraft::Range& range,
                                               const PlanDraft::Node* from) {
  if (draft.busy_destinations >= kBusyDestinationsMax) return nullptr;
  PlanDraft::Node* best = best_node_for_new_replica(draft, range, from);
  if (best == nullptr || draft.may_move(*best)) return best;
  ++draft.busy_destinations;
  return nullptr;
}

// Cancels a move whose target is leaving, dead or unable to take replicas. Returns whether it did.
bool cancel_move_to_unusable_node(PlanDraft& draft, PlanDraft::Range& range) {
  for (const NodeId id : range.is->moving_to) {
    const PlanDraft::Node& node = draft.node(id);
    if (std::ranges::binary_search(range.is->replicas, id) || (node.stays() && !node.is->given_up)) continue;
    draft.orders.push_back({.kind = Order::Kind::kMove,
                            .range = range.is->id,
                            .nodes = range.is->replicas,
                            .reason = node_text(id) + " cannot take its replica"});
    return true;
  }
  return false;
}

// A repair may override the cancellation of a move, which could be waiting for the very node that must be replaced.
bool may_repair(const PlanDraft& draft, const PlanDraft::Range& range) {
  const auto ordered = [&] {
    return std::ranges::find(draft.orders, range.is->id, &Order::range) != draft.orders.end();
  };
  return range.is->led && (!range.busy || (range.is->moving_to == range.is->replicas && !ordered()));
}

void replace_dead_or_leaving_replica(PlanDraft& draft, PlanDraft::Range& range, Role role) {
  const auto lost = std::ranges::find(range.replicas, role, [&](NodeId id) { return draft.node(id).is->role; });
  if (lost == range.replicas.end()) return;
  PlanDraft::Node& from = draft.node(*lost);
  const std::string reason = node_text(*lost) + (role == Role::kDead ? " has been silent for too long" : " leaves");
  if (range.replicas.size() > draft.options.copies) return draft.move(range, &from, nullptr, reason);
  PlanDraft::Node* to = best_replica_node_unless_busy(draft, range, &from);
  if (to != nullptr && !gives_up_working_standby(draft, range, from, *to)) draft.move(range, &from, to, reason);
}

void plan_replica_count_change(PlanDraft& draft, PlanDraft::Range& range) {
  const size_t have = range.replicas.size(), wanted = draft.options.copies;
  if (have == wanted) return;
  const std::string reason = "it has " + std::to_string(have) + " of " + std::to_string(wanted) + " replicas";
  if (have < wanted) {
    if (PlanDraft::Node* to = best_replica_node_unless_busy(draft, range, nullptr))
      draft.move(range, nullptr, to, reason);
  } else if (range.is->healthy) {
    const NodeId from = std::ranges::max(range.replicas, {}, [&](NodeId id) {
      const PlanDraft::Node& node = draft.node(id);
      return std::pair(draft.crowding(range, node, &node), draft.placement_cost(range, node));
    });
    draft.move(range, &draft.node(from), nullptr, reason);
  }
}

// The number of machines that can take a copy now. A node that names none is a machine of its own.
size_t count_machines_taking_replicas(const PlanDraft& draft) {
  std::set<std::string_view> named;
  size_t unnamed = 0;
  for (const PlanDraft::Node& node : draft.nodes) {
    if (!node.takes()) continue;
    if (node.is->machine.empty()) {
      ++unnamed;
    } else {
      named.insert(node.is->machine);
    }
  }
  return named.size() + unnamed;
}

// Moves one copy that has more than `unavoidable` others on its machine, if a less crowded place is free. Every such
// move lowers the number of pairs of copies that share a zone, or else a machine. So the moves come to an end.
void move_replica_off_shared_machine(PlanDraft& draft, PlanDraft::Range& range, size_t unavoidable) {
  std::vector<PlanDraft::Node*> sharing;
  for (const NodeId id : range.replicas) {
    PlanDraft::Node& node = draft.node(id);
    if (draft.crowding(range, node, &node).machine_mates > unavoidable && draft.may_move(node))
      sharing.push_back(&node);
  }
  std::ranges::stable_sort(sharing, std::ranges::greater(), &PlanDraft::Node::weight);
  for (PlanDraft::Node* from : sharing) {
    const Crowding before = draft.crowding(range, *from, from);
    PlanDraft::Node* to = best_replica_node_unless_busy(draft, range, from);
    if (to == nullptr || draft.crowding(range, *to, from) >= before ||
        !to->keeps_disk_percent_free(kRoomAfterMove, range.is->bytes))
      continue;
    draft.move(
        range, from, to,
        "machine " + from->is->machine + " has " + std::to_string(before.machine_mates + 1) + " of its replicas");
    return;
  }
}
}  // namespace

bool PlanDraft::Range::on(NodeId node) const { return std::ranges::find(replicas, node) != replicas.end(); }

bool PlanDraft::Node::keeps_disk_percent_free(uint64_t percent, uint64_t more_bytes) const {
  if (is->disk_bytes == 0) return true;
  // Outgoing replicas free their space only when they are gone, so a move to this node cannot count on it.
  const int64_t change = more_bytes == 0 ? incoming_bytes : std::max<int64_t>(incoming_bytes, 0);
  return static_cast<int64_t>(is->room_bytes) - change >=
         static_cast<int64_t>(more_bytes + is->disk_bytes / 100 * percent);
}

PlanDraft::PlanDraft(const ClusterFacts& facts, const PlannerOptions& settings)
    : options(settings), traffic(facts.traffic) {
  for (const NodeCondition& condition : facts.nodes) {
    places[condition.id.value] = nodes.size();
    nodes.emplace_back().is = &condition;
    staying += nodes.back().stays() ? 1 : 0;
  }
  const uint64_t lightest = std::max<uint64_t>(1, options.split_bytes / kLightestShare);
  ranges.reserve(facts.ranges.size());
  for (const RangeCondition& condition : facts.ranges) {
    const uint64_t weight = options.policy == Rebalancing::kDynamic ? std::max(condition.bytes, lightest) : 1;
    Range& range =
        ranges.emplace_back(&condition, condition.moving_to.empty() ? condition.replicas : condition.moving_to,
                            condition.preferred, weight, condition.busy);
    for (const NodeId id : range.replicas) {
      Node& holder = node(id);
      holder.weight += weight;
      ++holder.replicas;
      holder.bytes += condition.bytes;
      holder.ranges.push_back(&range);
      if (std::ranges::binary_search(condition.replicas, id)) continue;
      ++holder.moves;
      holder.incoming_bytes += static_cast<int64_t>(condition.bytes);
      if (!range.on(range.preferred)) range.preferred = id;
    }
    for (const NodeId id : condition.replicas) {
      if (range.on(id)) continue;
      ++node(id).moves;
      node(id).incoming_bytes -= static_cast<int64_t>(condition.bytes);
    }
  }
  for (const Node& holder : nodes) bytes_per_node += holder.bytes / std::max<size_t>(staying, 1);
}

Crowding PlanDraft::crowding(const Range& range, const Node& node, const Node* without) {
  Crowding found;
  if (node.is->zone.empty() && node.is->machine.empty() && !range.is->quotas.applies()) return found;
  for (const NodeId id : range.replicas) {
    if (const Node& holder = this->node(id); &holder != without) found.add(*node.is, *holder.is);
  }
  if (range.is->quotas.applies()) found.zone_mates = range.is->quotas.cost(node.is->zone, found.zone_mates);
  return found;
}

void PlanDraft::move(Range& range, Node* from, Node* to, std::string reason) {
  if (from != nullptr) {
    std::erase(range.replicas, from->is->id);
    from->weight -= range.weight;
    --from->replicas;
    from->bytes -= range.is->bytes;
    from->incoming_bytes -= static_cast<int64_t>(range.is->bytes);
    ++from->moves;
  }
  if (to != nullptr) {
    range.replicas.insert(std::ranges::upper_bound(range.replicas, to->is->id), to->is->id);
    to->weight += range.weight;
    ++to->replicas;
    to->bytes += range.is->bytes;
    to->incoming_bytes += static_cast<int64_t>(range.is->bytes);
    ++to->moves;
    if (!range.on(range.preferred)) range.preferred = to->is->id;
  }
  range.busy = true;
  orders.push_back(
      {.kind = Order::Kind::kMove, .range = range.is->id, .nodes = range.replicas, .reason = std::move(reason)});
}

// In order of urgency: replicas on dead nodes, missing replicas, and then replicas on leaving nodes.
void plan_repairs(PlanDraft& draft) {
  for (PlanDraft::Range& range : draft.ranges) {
    if (!cancel_move_to_unusable_node(draft, range) && may_repair(draft, range))
      replace_dead_or_leaving_replica(draft, range, Role::kDead);
  }
  for (PlanDraft::Range& range : draft.ranges) {
    if (!range.busy && range.is->led) plan_replica_count_change(draft, range);
  }
  for (PlanDraft::Range& range : draft.ranges) {
    if (may_repair(draft, range)) replace_dead_or_leaving_replica(draft, range, Role::kLeaving);
  }
}

// The largest ranges go first, each to the node that is least crowded and then has the least of the keyspace.
void plan_moves_off_full_disks(PlanDraft& draft) {
  for (PlanDraft::Node& from : draft.nodes) {
    if (!from.stays() || from.keeps_disk_percent_free(kRoomToGiveAway)) continue;
    std::vector<PlanDraft::Range*> ranges = from.ranges;
    std::ranges::stable_sort(ranges, std::ranges::greater(), [](const auto* range) { return range->is->bytes; });
    for (PlanDraft::Range* range : ranges) {
      if (!draft.may_move(from) || from.keeps_disk_percent_free(kRoomToGiveAway) || range->is->bytes == 0) break;
      // A copy on a full disk lags, so its range need not be healthy.
      if (range->busy || !range->is->led || range->is->pinned) continue;
      PlanDraft::Node* to = best_replica_node_unless_busy(draft, *range, &from);
      if (to == nullptr || !to->keeps_disk_percent_free(kRoomToRelieve) ||
          !to->keeps_disk_percent_free(kRoomAfterMove, range->is->bytes) ||
          draft.crowding(*range, *to, &from) > draft.crowding(*range, from, &from))
        continue;
      draft.move(*range, &from, to, "the disk of " + node_text(from.is->id) + " is nearly full");
    }
  }
}

void plan_zones(PlanDraft& draft) {
  std::vector<std::string_view> zones;
  for (const PlanDraft::Node& node : draft.nodes) {
    if (node.takes()) zones.emplace_back(node.is->zone);
  }
  std::ranges::sort(zones);
  zones.erase(std::ranges::unique(zones).begin(), zones.end());
  if (zones.size() < 2) return;
  for (PlanDraft::Range& range : draft.ranges) {
    if (!range.free() || range.is->quotas.applies()) continue;
    const auto crowd = [&](NodeId id) {
      const PlanDraft::Node& node = draft.node(id);
      return std::pair(draft.crowding(range, node, &node), draft.placement_cost(range, node));
    };
    PlanDraft::Node& from = draft.node(std::ranges::max(range.replicas, {}, crowd));
    const size_t mates = crowd(from.is->id).first.zone_mates;
    const size_t unavoidable = (range.replicas.size() - 1) / zones.size();
    if (mates <= unavoidable || !draft.may_move(from)) continue;
    PlanDraft::Node* to = best_replica_node_unless_busy(draft, range, &from);
    if (to == nullptr || draft.crowding(range, *to, &from).zone_mates >= mates) continue;
    if (!to->keeps_disk_percent_free(kRoomAfterMove, range.is->bytes)) continue;
    draft.move(range, &from, to, "zone " + from.is->zone + " has " + std::to_string(mates + 1) + " of its replicas");
  }
}

void plan_spread_over_machines(PlanDraft& draft) {
  const auto is_named = [](const PlanDraft::Node& node) { return !node.is->machine.empty(); };
  const size_t machines = count_machines_taking_replicas(draft);
  if (machines < 2 || std::ranges::none_of(draft.nodes, is_named)) return;
  for (PlanDraft::Range& range : draft.ranges) {
    if (range.free()) move_replica_off_shared_machine(draft, range, (range.replicas.size() - 1) / machines);
  }
}

std::vector<Order> plan(const ClusterFacts& facts, const PlannerOptions& options) {
  PlanDraft draft(facts, options);
  if (options.balance) draft.gathering_nodes = choose_gathering_nodes(facts);
  plan_repairs(draft);
  plan_zone_quotas(draft);
  if (options.balance) {
    plan_moves_off_full_disks(draft);
    plan_zones(draft);
    plan_spread_over_machines(draft);
    options.ring_only ? plan_ring_owners(draft) : plan_shapes(draft);
  }
  if (!draft.merges_down && !options.ring_only) plan_moves_to_leader_locations(draft);
  if (options.balance && !options.ring_only) {
    if (options.policy == Rebalancing::kProportional) plan_ring(draft);
    if (!draft.merges_down) plan_weights(draft);
  }
  plan_leaders(draft);
  return std::move(draft.orders);
}

}  // namespace cairn::sharding
