// Places the replicas of ranges that have a primary and a standby zone (docs/operating/two-data-centers.md). Internal
// to sharding/.
#pragma once

#include <optional>
#include <string_view>
#include <vector>

#include "sharding/plan_draft.h"

namespace cairn::sharding {

// Moves replicas from a zone that has more than its quota to one that has fewer.
void plan_zone_quotas(PlanDraft& draft);

// Whether the move would take the last replica out of the standby zone, although its node still works.
bool gives_up_working_standby(PlanDraft& draft, const PlanDraft::Range& range, const PlanDraft::Node& from,
                              const PlanDraft::Node& to);

// Nodes that should hold equal amounts of data.
struct BalanceGroup {
  std::optional<std::string_view> zone;  // None: all nodes.
  uint32_t copies = 0;                   // The replicas of each range that belong on these nodes.
  bool takes(const PlanDraft::Node& node) const { return node.takes() && (!zone || node.is->zone == *zone); }
};
// A primary zone holds more data than its standby, so each of them is balanced separately.
std::vector<BalanceGroup> balance_groups(const PlanDraft& draft);

}  // namespace cairn::sharding
