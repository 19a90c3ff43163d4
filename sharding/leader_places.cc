// Each range has a ranked list of preferred leader locations, and its leader goes to the first that has a healthy
// replica. Moving a replica to a location never empties a better one, and balancing empties none, so the moves
// terminate.
#include "sharding/leader_places.h"

#include <algorithm>
#include <optional>
#include <span>
#include <tuple>

namespace cairn::sharding {
namespace {
using LeaderPlaces = std::vector<LeaderPlace>;

// Replicas move towards their clients until a node has twice its fair share of the keyspace, and stay until it has
// three times. The gap keeps them from moving back and forth.
constexpr uint64_t kSharesToDraw = 2, kSharesToKeep = 3;

bool is_within_fair_shares(const PlanDraft& draft, uint64_t bytes, uint64_t shares) {
  return bytes <= shares * (draft.bytes_per_node + draft.options.split_bytes / 2);
}

// The clients of single ranges do not count here, because the gathering node was chosen for the clients of them all.
LeaderPlaces places_of_gathered_leaders(PlanDraft& draft, const RangeCondition& range) {
  LeaderPlaces places;
  const auto add_nodes_if = [&](auto is_in_zone) {
    for (const NodeId id : draft.gathering_nodes) {
      if (!is_in_zone(draft.node(id).is->zone)) continue;
      const bool is_first = id == draft.gathering_nodes.front();
      places.push_back({is_first ? LeaderPlace::Kind::kGatheringNode : LeaderPlace::Kind::kNextGatheringNode, id});
    }
  };
  for (const std::string& zone : range.leader_zones) {
    add_nodes_if([&](const std::string& other) { return other == zone; });
    places.push_back({.zone = zone});
  }
  add_nodes_if([&](const std::string& other) { return std::ranges::count(range.leader_zones, other) == 0; });
  return places;
}

// The best place comes first.
LeaderPlaces preferred_leader_places(PlanDraft& draft, const RangeCondition& range) {
  if (!draft.gathering_nodes.empty() && !draft.merges_down) return places_of_gathered_leaders(draft, range);
  LeaderPlaces places;
  const bool follows = draft.options.balance && !draft.merges_down;
  const NodeCondition* entry =
      follows && draft.places.contains(range.clients_node.value) ? draft.node(range.clients_node).is : nullptr;
  const LeaderPlace at_node{LeaderPlace::Kind::kNodeOfClients, range.clients_node};
  for (const std::string& zone : range.leader_zones) {
    if (entry != nullptr && entry->zone == zone) {
      places.push_back(at_node);
      entry = nullptr;
    }
    places.push_back({.zone = zone});
  }
  if (entry != nullptr) places.push_back(at_node);
  if (follows && !range.clients_zone.empty())
    places.push_back({.kind = LeaderPlace::Kind::kZoneOfClients, .zone = range.clients_zone});
  return places;
}

bool is_eligible_to_lead(const PlanDraft::Node& node) { return node.is->may_lead && node.stays(); }

// Whether the node should give up leading this range, because it leads for nearby clients and its event loop is
// saturated.
bool should_shed_leadership(const PlanDraft& draft, const RangeCondition& range, const NodeCondition& node) {
  return draft.options.balance && node.loop_is_full &&
         (node.id == range.clients_node || (!node.zone.empty() && node.zone == range.clients_zone));
}

std::vector<NodeId> leader_candidates_in(PlanDraft& draft, const PlanDraft::Range& range, const LeaderPlace& place) {
  std::vector<NodeId> nodes;
  for (const NodeId id : range.replicas) {
    if (is_eligible_to_lead(draft.node(id)) && place.has(*draft.node(id).is)) nodes.push_back(id);
  }
  return nodes;
}

size_t count_replicas_in(PlanDraft& draft, const PlanDraft::Range& range, const LeaderPlace& place) {
  return static_cast<size_t>(
      std::ranges::count_if(range.replicas, [&](NodeId id) { return place.has(*draft.node(id).is); }));
}

bool moves_last_replica_from_place(PlanDraft& draft, const PlanDraft::Range& range, const LeaderPlace& place,
                                   const PlanDraft::Node& from, const PlanDraft::Node& to) {
  return place.kind != LeaderPlace::Kind::kNextGatheringNode && place.has(*from.is) && !place.has(*to.is) &&
         count_replicas_in(draft, range, place) == 1;
}

// Whether the load justifies moving a replica to a place that the keyspace does not name.
bool attracts_replica(const PlanDraft& draft, const RangeCondition& range, const LeaderPlace& place) {
  if (place.kind == LeaderPlace::Kind::kNextGatheringNode) return false;
  // A transaction counts only for the range of its first key, so a range without load may still take part in many.
  if (place.kind == LeaderPlace::Kind::kGatheringNode) return draft.traffic && draft.traffic->keeps_crossing;
  return range.load != 0;
}

std::string leader_preference_reason(const LeaderPlace& place) {
  switch (place.kind) {
    case LeaderPlace::Kind::kNamedZone: return "its keyspace wants leaders in zone " + std::string(place.zone);
    case LeaderPlace::Kind::kNodeOfClients: return "most of its commands come through " + node_text(place.node);
    case LeaderPlace::Kind::kGatheringNode:
      return "many commands of its keyspace span ranges, so " + node_text(place.node) + " leads them together";
    case LeaderPlace::Kind::kNextGatheringNode:
      return "many commands of its keyspace span ranges, and the node that leads the others has no replica of it";
    case LeaderPlace::Kind::kZoneOfClients: break;
  }
  return "most of its commands come from zone " + std::string(place.zone);
}

// Removes nodes with a saturated event loop from the candidates, unless no healthy node would remain.
void exclude_saturated_nodes(PlanDraft& draft, const PlanDraft::Range& range, LeaderChoice& choice) {
  const auto is_full = [&](NodeId id) { return should_shed_leadership(draft, *range.is, *draft.node(id).is); };
  const auto can_help = [&](NodeId id) { return !is_full(id) && is_eligible_to_lead(draft.node(id)); };
  if (std::ranges::none_of(choice.nodes, is_full) || std::ranges::none_of(choice.nodes, can_help)) return;
  std::erase_if(choice.nodes, [&](NodeId id) { return !can_help(id); });
}

// Moves a replica to `places[wanted]`, unless that worsens the spread over zones and machines or empties a better
// location. Returns whether it did.
bool move_replica_to_place(PlanDraft& draft, PlanDraft::Range& range, std::span<const LeaderPlace> places,
                           size_t wanted) {
  const LeaderPlace& place = places[wanted];
  PlanDraft::Node *best_from = nullptr, *best_to = nullptr;
  std::optional<std::tuple<ptrdiff_t, Crowding, uint64_t, uint64_t>> best_rank;
  for (PlanDraft::Node& to : draft.nodes) {
    if (!place.has(*to.is) || !to.takes() || !is_eligible_to_lead(to) || !draft.may_move(to)) continue;
    if (!to.keeps_disk_percent_free(kRoomToRelieve) || !to.keeps_disk_percent_free(kRoomAfterMove, range.is->bytes))
      continue;
    if (!place.is_named() && !is_within_fair_shares(draft, to.bytes + range.is->bytes, kSharesToDraw)) continue;
    for (const NodeId id : range.replicas) {
      PlanDraft::Node& from = draft.node(id);
      const auto empties = [&](const LeaderPlace& other) {
        return moves_last_replica_from_place(draft, range, other, from, to);
      };
      const Crowding crowding = draft.crowding(range, to, &from);
      if (crowding > draft.crowding(range, from, &from) || std::ranges::any_of(places.first(wanted), empties)) continue;
      const std::tuple rank(std::ranges::count_if(places, empties), crowding, to.weight, UINT64_MAX - from.weight);
      if (best_rank && rank >= *best_rank) continue;
      best_rank = rank;
      best_from = &from;
      best_to = &to;
    }
  }
  if (best_from == nullptr || !draft.may_move(*best_from)) return false;
  draft.move(range, best_from, best_to, leader_preference_reason(place));
  return true;
}
}  // namespace

bool LeaderPlace::has(const NodeCondition& candidate) const {
  if (is_named()) return candidate.zone == zone;
  return !candidate.loop_is_full && (kind == Kind::kZoneOfClients ? candidate.zone == zone : candidate.id == node);
}

LeaderChoice choose_leaders(PlanDraft& draft, const PlanDraft::Range& range) {
  const LeaderPlaces places = preferred_leader_places(draft, *range.is);
  const PlanDraft::Node* present = range.on(range.preferred) ? &draft.node(range.preferred) : nullptr;
  LeaderChoice choice;
  const LeaderPlace* missed = nullptr;  // This is the first named zone that cannot lead the range.
  for (const LeaderPlace& place : places) {
    choice.nodes = leader_candidates_in(draft, range, place);
    if (!choice.nodes.empty()) {
      choice.reason = leader_preference_reason(place);
      if (missed != nullptr) choice.reason += ", and no node of zone " + std::string(missed->zone) + " can lead it";
      break;
    }
    if (missed == nullptr && place.is_named()) missed = &place;
  }
  if (choice.nodes.empty()) {
    // Keep the preferred leader even if it is unhealthy. The slot map picks a substitute until it recovers.
    const auto has_present = [&](const LeaderPlace& place) { return place.has(*present->is); };
    if (present != nullptr && present->stays() && std::ranges::any_of(places, has_present)) return choice;
    choice.nodes = range.replicas;
    if (present != nullptr && !is_eligible_to_lead(*present))
      choice.reason = node_text(range.preferred) + " is unhealthy";
  }
  exclude_saturated_nodes(draft, range, choice);
  if (present != nullptr && should_shed_leadership(draft, *range.is, *present->is))
    choice.reason = "the loop of " + node_text(range.preferred) + " is full";
  return choice;
}

bool may_lead_split_half(PlanDraft& draft, const PlanDraft::Range& range, const PlanDraft::Node& node) {
  if (should_shed_leadership(draft, *range.is, *node.is)) return false;
  for (const LeaderPlace& place : preferred_leader_places(draft, *range.is)) {
    if (!leader_candidates_in(draft, range, place).empty()) return place.has(*node.is);
  }
  return true;
}

bool move_empties_leader_location(PlanDraft& draft, const PlanDraft::Range& range, const PlanDraft::Node& from,
                                  const PlanDraft::Node& to) {
  return std::ranges::any_of(preferred_leader_places(draft, *range.is), [&](const LeaderPlace& place) {
    return (place.is_named() || is_within_fair_shares(draft, from.bytes, kSharesToKeep)) &&
           moves_last_replica_from_place(draft, range, place, from, to);
  });
}

bool client_locations_differ(const RangeCondition& a, const RangeCondition& b) {
  return (a.clients_node.value != 0 && b.clients_node.value != 0 && a.clients_node != b.clients_node) ||
         (!a.clients_zone.empty() && !b.clients_zone.empty() && a.clients_zone != b.clients_zone);
}

// Every zone in leader_zones gets a replica in advance, because replicas cannot move once the first zone has failed. A
// replica moves towards clients only if leadership would follow.
void plan_moves_to_leader_locations(PlanDraft& draft) {
  for (PlanDraft::Range& range : draft.ranges) {
    if (!range.free()) continue;
    const LeaderPlaces places = preferred_leader_places(draft, *range.is);
    bool has_better = false;
    for (size_t i = 0; i < places.size(); ++i) {
      if (count_replicas_in(draft, range, places[i]) != 0) {
        has_better = true;
      } else if ((places[i].is_named() || (!has_better && attracts_replica(draft, *range.is, places[i]))) &&
                 move_replica_to_place(draft, range, places, i)) {
        break;
      }
    }
  }
}

}  // namespace cairn::sharding
