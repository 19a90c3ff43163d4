// Placement of a keyspace whose replicas the hash ring alone chooses.
#include <algorithm>

#include "sharding/plan_draft.h"

namespace cairn::sharding {
namespace {

// Returns the node that should hand its replica to the owner `to`, or null if none can do so now.
PlanDraft::Node* holder_to_replace(PlanDraft& draft, const PlanDraft::Range& range, const std::vector<NodeId>& owners,
                                   const PlanDraft::Node& to) {
  for (const NodeId id : range.replicas) {
    PlanDraft::Node& from = draft.node(id);
    if (std::ranges::count(owners, id) == 0 && draft.may_move(from) &&
        draft.crowding(range, to, &from) <= draft.crowding(range, from, &from))
      return &from;
  }
  return nullptr;
}

}  // namespace

uint64_t PlanDraft::placement_cost(const Range& range, const Node& node) {
  return options.ring_only ? ring.distance(range.is->first_slot, node.is->id) : node.weight;
}

// A node that is drained or briefly unreachable stays on the ring. Otherwise every restart would move its data twice.
void plan_ring_owners(PlanDraft& draft) {
  std::vector<const NodeCondition*> members;
  for (const PlanDraft::Node& node : draft.nodes) {
    if (node.stays()) members.push_back(node.is);
  }
  for (PlanDraft::Range& range : draft.ranges) {
    if (!range.free()) continue;
    const std::vector<NodeId> owners = draft.ring.owners(range.is->first_slot, members, draft.options.copies);
    for (const NodeId id : owners) {
      PlanDraft::Node& to = draft.node(id);
      if (range.busy || range.on(id) || !to.takes() || !draft.may_move(to) ||
          !to.keeps_disk_percent_free(kRoomAfterMove, range.is->bytes))
        continue;
      if (PlanDraft::Node* from = holder_to_replace(draft, range, owners, to))
        draft.move(range, from, &to, node_text(id) + " is next on the ring");
    }
  }
}

}  // namespace cairn::sharding
