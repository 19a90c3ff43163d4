// Which of the ranges that this node leads it gives to others: those that the slot map advertises elsewhere, and all of
// them before it stops.
#pragma once

#include <map>

#include "base/types.h"
#include "server/cluster/duties/node_part.h"

namespace cairn::server {

class Health;

class LeadershipTransfers : NodePart {
 public:
  LeadershipTransfers(const NodePart& part, const Health& health) : NodePart(part), health_(health) {}

  // To the caught-up replica that the slot map advertises, a few ranges at a time. Call it often.
  void hand_back();
  // True: this node leads something that another one could lead. Call it until then.
  bool hand_over_all();

 private:
  NodeId successor(const Replica& replica) const;

  const Health& health_;
  std::map<std::pair<RangeId, NodeId>, Instant> handover_at_;  // not again before
};

}  // namespace cairn::server
