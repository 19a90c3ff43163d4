// Tells an operator where the leaders of a keyspace are not in the zone that it prefers, and why. Pure.
#pragma once

#include <vector>

#include "server/cluster/planner/cluster_health.h"

namespace cairn::server {

struct PlannerFacts;

// Returns at most one note for each keyspace.
std::vector<HealthMessage> unmet_leader_zone_messages(const PlannerFacts& facts);

}  // namespace cairn::server
