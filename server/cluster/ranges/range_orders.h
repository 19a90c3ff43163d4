// Brings the orders of group 0 to the replicas of a shard, and tells group 0 what they have carried out.
#pragma once

#include <set>
#include <utility>

#include "base/types.h"

namespace cairn::server {

class Shard;
struct NodeState;
class Replica;

// Thread safety: on the range loop.
class RangeOrders {
 public:
  RangeOrders(Shard& shard, const NodeState& node) : shard_(shard), node_(node) {}

  void tick();                    // gives a turn to each replica that has an order
  void pursue(Replica& replica);  // at the end of its turn

 private:
  Shard& shard_;
  const NodeState& node_;
  std::set<std::pair<RangeId, uint64_t>> told_;  // a moment ago, by serial
};

}  // namespace cairn::server
