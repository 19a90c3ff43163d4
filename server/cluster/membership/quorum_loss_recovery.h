// What a surviving node does when its operator gives other nodes up (recovery.h).
#pragma once

#include <set>

#include "server/cluster/duties/node_part.h"
#include "server/cluster/planner/recovery.h"

namespace cairn::server {

class PlannerDriver;
class Joining;

class QuorumLossRecovery : NodePart {
 public:
  QuorumLossRecovery(const NodePart& part, const PlannerDriver& planner, Joining& joining)
      : NodePart(part), planner_(planner), joining_(joining) {}

  Result<Losses> losses(const std::set<NodeId>& lost) const;
  Result<void> give_up(const std::set<NodeId>& lost);  // for good; requires that losses() has no objection
  bool recovers() const;                               // nodes were given up here, and the cluster does not go on yet
  void tick(Instant now);

 private:
  const PlannerDriver& planner_;
  Joining& joining_;
  Instant tell_at_ = 0;
};

}  // namespace cairn::server
