// What a surviving node does when its operator gives other nodes up (recovery.h).
#pragma once

#include <set>
#include <vector>

#include "server/cluster/planner/recovery.h"

namespace cairn::server {

class Node;

// Thread safety: on the node's loop.
class Survival {
 public:
  explicit Survival(Node& node) : node_(node) {}

  Result<Losses> losses(const std::set<NodeId>& lost) const;
  Result<void> give_up(const std::set<NodeId>& lost);  // for good; requires that losses() has no objection
  void tick(Instant now);

 private:
  Node& node_;
  Instant tell_at_ = 0;
};

}  // namespace cairn::server
