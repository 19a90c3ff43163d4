#include "sharding/primary_zone.h"

#include <algorithm>
#include <string>
#include <tuple>

namespace cairn::sharding {
namespace {

size_t count_replicas_in_zone(PlanDraft& draft, const PlanDraft::Range& range, std::string_view zone) {
  return static_cast<size_t>(
      std::ranges::count_if(range.replicas, [&](NodeId id) { return draft.node(id).is->zone == zone; }));
}

// The leader sends the snapshot. If it changes zones first, the snapshot does not cross the link between them.
bool awaits_leader_in_primary(PlanDraft& draft, const PlanDraft::Range& range) {
  const auto is_in_primary = [&](NodeId id) {
    return range.on(id) && draft.node(id).is->zone == range.is->quotas.primary;
  };
  const auto could_lead = [&](NodeId id) {
    return is_in_primary(id) && draft.node(id).takes() && draft.node(id).is->may_lead;
  };
  const bool has_arrived =
      is_in_primary(range.preferred) && (range.is->leader.value == 0 || is_in_primary(range.is->leader));
  return !has_arrived && std::ranges::any_of(range.replicas, could_lead);
}

// Returns the replica that a zone above its quota misses least, or null.
PlanDraft::Node* replica_above_quota(PlanDraft& draft, const PlanDraft::Range& range) {
  const auto rank = [&](const PlanDraft::Node& node) {
    return std::tuple(!node.is->takes_replicas, draft.crowding(range, node, &node), node.is->id != range.preferred,
                      node.weight);
  };
  PlanDraft::Node* best = nullptr;
  for (const NodeId id : range.replicas) {
    PlanDraft::Node& node = draft.node(id);
    if (count_replicas_in_zone(draft, range, node.is->zone) <= range.is->quotas.of(node.is->zone)) continue;
    if (best == nullptr || rank(node) > rank(*best)) best = &node;
  }
  return best;
}

// Returns the best node of a zone that is below its quota, or null.
PlanDraft::Node* node_below_quota(PlanDraft& draft, const PlanDraft::Range& range, const PlanDraft::Node& from) {
  const auto rank = [&](const PlanDraft::Node& node) {
    return std::tuple(draft.crowding(range, node, &from),
                      !node.keeps_disk_percent_free(kRoomAfterMove, range.is->bytes), node.weight);
  };
  PlanDraft::Node* best = nullptr;
  for (PlanDraft::Node& node : draft.nodes) {
    if (!node.takes() || range.on(node.is->id)) continue;
    const size_t in_zone = count_replicas_in_zone(draft, range, node.is->zone);
    // A zone's first replica is as urgent as a repair, and may free the space of an outdated copy there.
    if (in_zone >= range.is->quotas.of(node.is->zone) ||
        !node.keeps_disk_percent_free(in_zone == 0 ? 0 : kRoomAfterMove, range.is->bytes))
      continue;
    if (best == nullptr || rank(node) < rank(*best)) best = &node;
  }
  return best;
}
}  // namespace

// Like a repair, this waits neither for a dead replica nor for the end of an operator's placement.
void plan_zone_quotas(PlanDraft& draft) {
  for (PlanDraft::Range& range : draft.ranges) {
    const ZoneQuotas& quotas = range.is->quotas;
    if (!quotas.applies() || range.busy || !range.is->led) continue;
    PlanDraft::Node* from = replica_above_quota(draft, range);
    if (from == nullptr || !draft.may_move(*from) || awaits_leader_in_primary(draft, range)) continue;
    PlanDraft::Node* to = node_below_quota(draft, range, *from);
    if (to == nullptr || !draft.may_move(*to)) continue;
    const std::string& zone = to->is->zone;
    draft.move(range, from, to,
               (zone == quotas.primary ? "the primary zone " : "the standby zone ") + zone + " needs " +
                   std::to_string(quotas.of(zone)) + " of its replicas");
  }
}

bool gives_up_working_standby(PlanDraft& draft, const PlanDraft::Range& range, const PlanDraft::Node& from,
                              const PlanDraft::Node& to) {
  const ZoneQuotas& quotas = range.is->quotas;
  return quotas.applies() && from.is->takes_replicas && from.is->zone == quotas.standby &&
         to.is->zone != quotas.standby && count_replicas_in_zone(draft, range, quotas.standby) == 1;
}

std::vector<BalanceGroup> balance_groups(const PlanDraft& draft) {
  for (const PlanDraft::Range& range : draft.ranges) {
    const ZoneQuotas& quotas = range.is->quotas;
    if (quotas.applies()) return {{quotas.primary, quotas.in_primary}, {quotas.standby, quotas.in_standby}};
  }
  return {{std::nullopt, draft.options.copies}};
}

}  // namespace cairn::sharding
