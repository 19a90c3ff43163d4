// Hands the leadership of ranges to other nodes: of a range that the slot map advertises on another node, and of all
// ranges before this node stops.
#pragma once

#include <map>

#include "base/types.h"
#include "server/node/duties/node_part.h"

namespace cairn::server {

class NodeHealthMonitor;

class LeadershipTransfers : NodePart {
 public:
  LeadershipTransfers(const NodePart& part, const NodeHealthMonitor& health) : NodePart(part), health_(health) {}

  // Hands leaderships to the nodes that the slot map advertises, if their replicas have caught up. It takes a few
  // ranges at a time, so call it often.
  void hand_back();
  // Hands away every leadership that another voter could take. Call it again as long as it returns true.
  bool hand_over_all();

 private:
  NodeId successor(const Replica& replica) const;

  const NodeHealthMonitor& health_;
  // A handover of this range to this node is not tried again before the given time.
  std::map<std::pair<RangeId, NodeId>, Instant> handover_at_;
};

}  // namespace cairn::server
