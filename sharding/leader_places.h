// Where the leader of a range is wanted: in the zones that its keyspace names, with the other leaders of its keyspace,
// and near its clients (docs/operating/placement.md). Internal to sharding/.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "sharding/plan_draft.h"

namespace cairn::sharding {

// A node or a zone in which the leader of a range is wanted.
struct LeaderPlace {
  enum class Kind : uint8_t {
    kNamedZone,
    kNodeOfClients,
    kZoneOfClients,
    kGatheringNode,      // It should lead all ranges of the keyspace.
    kNextGatheringNode,  // It leads ranges that have no replica on that node. It neither attracts nor keeps replicas.
  };
  Kind kind = Kind::kNamedZone;
  NodeId node = {};
  std::string_view zone = {};

  bool is_named() const { return kind == Kind::kNamedZone; }
  bool has(const NodeCondition& candidate) const;
};

// The nodes among which the leader of a range is chosen.
struct LeaderChoice {
  // Each has a replica. If empty, the range keeps its preferred leader although that is unhealthy.
  std::vector<NodeId> nodes;
  std::string reason;  // The explanation to show if the current leader is not among `nodes`.
};
LeaderChoice choose_leaders(PlanDraft& draft, const PlanDraft::Range& range);

// Whether the node, given a replica, could lead one half of the range after a split.
bool may_lead_split_half(PlanDraft& draft, const PlanDraft::Range& range, const PlanDraft::Node& node);

// Whether a move of the copy on `from` to `to` would take the last copy from a place where the leader is wanted.
bool move_empties_leader_location(PlanDraft& draft, const PlanDraft::Range& range, const PlanDraft::Node& from,
                                  const PlanDraft::Node& to);

// Whether the clients of two ranges are in different places, so that one leader could not be near both.
bool client_locations_differ(const RangeCondition& a, const RangeCondition& b);

}  // namespace cairn::sharding
