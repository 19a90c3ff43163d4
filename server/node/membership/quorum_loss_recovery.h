// What a surviving node does when its operator declares other nodes lost permanently (quorum_loss_planner.h).
#pragma once

#include <set>
#include <string_view>

#include "server/cluster/planner/quorum_loss_planner.h"
#include "server/node/duties/node_part.h"
#include "server/node/membership/survivor_catch_up.h"

namespace cairn::server {

class PlannerDriver;
class ClusterJoin;

class QuorumLossRecovery : NodePart {
 public:
  QuorumLossRecovery(const NodePart& part, const PlannerDriver& planner, ClusterJoin& joining)
      : NodePart(part), planner_(planner), joining_(joining), catch_up_(part) {}

  // All nodes of `zone` count as lost too, unless it is empty.
  Result<Losses> assess_loss_of_nodes(std::set<NodeId> lost, std::string_view zone,
                                      const std::set<RangeId>& damaged) const;
  // Declares the nodes lost permanently. Requires: assess_loss_of_nodes() has no objection.
  Result<void> declare_nodes_permanently_lost(const std::set<NodeId>& lost);
  // Whether the operator has declared nodes lost on this node, and the cluster's metadata does not record that yet.
  bool is_recovery_pending() const;
  void tick(Instant now);

 private:
  const PlannerDriver& planner_;
  ClusterJoin& joining_;
  SurvivorCatchUp catch_up_;
  Instant tell_at_ = 0;
};

}  // namespace cairn::server
