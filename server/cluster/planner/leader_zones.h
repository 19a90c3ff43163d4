// Compares what the zones hold, leaders, replicas and metadata, with what their keyspaces ask for. Pure.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "server/cluster/planner/cluster_health.h"
#include "server/cluster/zones/two_zones.h"

namespace cairn::server {

struct Advice;
struct DirectoryChange;
struct PlannerFacts;

// Returns at most one note for each keyspace that names its own zones, and one for all others.
std::vector<HealthMessage> unmet_leader_zone_messages(const PlannerFacts& facts);

TwoZones two_zones_of(const PlannerFacts& facts);

// Returns why the range must not move to `nodes`, or nothing. A move must not take a working replica from a primary or
// standby zone that needs it.
std::string why_move_breaks_zone_quotas(const PlannerFacts& facts, RangeId range, const std::vector<NodeId>& nodes);

// Adds the ranges that lack replicas in their primary or standby zone, and the keyspaces that do not follow `default`.
void add_primary_zone_advice(const PlannerFacts& facts, const std::vector<NodeId>& system_voters, Advice& advice);

// Before `cluster.primary_zone` existed, operators gave `default` and every other keyspace the same leader zones. Once
// the setting is stored, this clears those, or the keyspaces would miss the next switchover.
DirectoryChange plan_clearing_of_replaced_zones(const PlannerFacts& facts);

// Returns the standby zone if a recovery gives up all nodes in the zone of `cluster.primary_zone`.
std::optional<std::string> zone_to_promote(const PlannerFacts& facts);

// These are for the leader of the system range; see server/cluster/zones/standby_marks.h.

// Returns the next value of the row kStandbyMarksRow, or none if it stays.
std::optional<std::string> plan_standby_marks(const PlannerFacts& facts);

// Returns the nodes that reach a standby zone which awaits metadata, and which this node does not reach. The data of
// that zone stands still until one of them leads the system range.
std::set<NodeId> nodes_closer_to_waiting_standby(const PlannerFacts& facts);

// Whether the standby zone may lack the present metadata of the keyspace, although some node reaches it.
bool reachable_standby_awaits_metadata(const PlannerFacts& facts, KeyspaceId keyspace);

}  // namespace cairn::server
