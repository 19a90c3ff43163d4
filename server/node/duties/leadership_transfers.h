// Hands the leadership of ranges to other nodes: to the node that the slot map advertises, away from this node while it
// is unhealthy, and away from this node before it stops.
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
  // Hands leaderships away while the local disk is full or slow, this node is on probation, or a replica is read-only.
  void hand_over_if_unhealthy(Instant now);
  // Hands away every leadership that another voter could take. Call it again as long as it returns true.
  bool hand_over_all();
  // Does the same for leaderships that arrive after hand_over_all() has finished. Until then it returns false.
  bool hand_over_late_arrivals();

 private:
  NodeId choose_next_leader(const Replica& replica) const;
  NodeId choose_healthier_leader(const Replica& replica, bool must_step_down) const;

  const NodeHealthMonitor& health_;
  // A handover of this range to this node is not tried again before the given time.
  std::map<std::pair<RangeId, NodeId>, Instant> handover_at_;
  std::map<RangeId, Instant> unhealthy_retry_at_;  // When hand_over_if_unhealthy() may try each range again.
  bool has_handed_over_all_ = false;
};

}  // namespace cairn::server
