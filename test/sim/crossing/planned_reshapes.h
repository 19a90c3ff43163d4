// After the trials of a life, the planner itself splits and merges the ranges under the clients' commands.
#pragma once

#include "test/sim/crossing/stage.h"

namespace cairn::sim::crossing {

struct PlannedReshapes {
  uint64_t splits = 0, merges = 0;
};

// No command gets an error, and clients that wait outlive a failover, the split and the merge in a row.
// Requires: the keyspace has Raft and the sharding hash.
PlannedReshapes let_the_planner_reshape(Stage& stage);

}  // namespace cairn::sim::crossing
