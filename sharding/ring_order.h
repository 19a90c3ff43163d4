// The order in which a range meets the nodes on the hash ring. The Dynamo paper calls it the preference list.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "sharding/hash_ring.h"
#include "sharding/planner.h"

namespace cairn::sharding {

// A node's distance from a range does not depend on the other nodes. So when a node joins or leaves, the others keep
// their order, and no data moves between them.
class RingOrder {
 public:
  // How far it is, clockwise, from the range that begins at `first_slot` to the next virtual node of `node`.
  uint64_t distance(uint32_t first_slot, NodeId node);
  // The `copies` nearest nodes, nearest first. A node is skipped if a later one spreads the replicas over more zones or
  // machines.
  std::vector<NodeId> owners(uint32_t first_slot, std::vector<const NodeCondition*> nodes, size_t copies);

 private:
  std::map<NodeId, HashRing> virtual_nodes_;  // A cache with one ring for each node.
};

}  // namespace cairn::sharding
