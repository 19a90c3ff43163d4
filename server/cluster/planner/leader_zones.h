// Compares the placement of leaders and replicas with the zones that their keyspaces prefer. Pure.
#pragma once

#include <vector>

#include "server/cluster/planner/cluster_health.h"
#include "server/cluster/zones/two_zones.h"

namespace cairn::server {

struct Advice;
struct PlannerFacts;

// Returns at most one note for each keyspace.
std::vector<HealthMessage> unmet_leader_zone_messages(const PlannerFacts& facts);

TwoZones two_zones_of(const PlannerFacts& facts);

// Returns why the range must not move to `nodes`, or nothing. A move must not take a working replica from a primary or
// standby zone that needs it.
std::string why_move_breaks_zone_quotas(const PlannerFacts& facts, RangeId range, const std::vector<NodeId>& nodes);

// Adds the ranges that lack replicas in their primary or standby zone, and the keyspaces that do not follow `default`.
void add_primary_zone_advice(const PlannerFacts& facts, const std::vector<NodeId>& system_voters, Advice& advice);

}  // namespace cairn::server
