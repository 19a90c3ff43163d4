// Decides which keyspaces have their leaders together on one node, and explains that in the cluster status
// (docs/operating/placement.md). The decision is stored in ClusterRecord::gathered, so it survives restarts. Pure.
#pragma once

#include <vector>

#include "server/cluster/planner/cluster_health.h"
#include "server/cluster/planner/planner_facts.h"
#include "sharding/planner.h"

namespace cairn::server {

// Revises the decision for one keyspace, whose ranges are in `cluster`, and sets `cluster.gathering_node`. A new
// decision is added to `change`.
void plan_leader_gathering(const PlannerFacts& facts, KeyspaceId keyspace, sharding::ClusterFacts& cluster,
                           DirectoryChange& change);

// Removes the decisions for keyspaces that were deleted.
void forget_gathering_of_deleted_keyspaces(const Directory& directory, DirectoryChange& change);

std::vector<HealthMessage> gathered_leader_messages(const PlannerFacts& facts);

}  // namespace cairn::server
