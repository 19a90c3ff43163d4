// After the trials of a life, the planner itself takes a leader to the node of its clients, and a copy if need be.
#pragma once

#include "test/sim/crossing/stage.h"

namespace cairn::sim::crossing {

// No command gets an error or runs twice, and a blocked client outlives the change. False: every node that could follow
// is on probation after an earlier trial. Requires: the keyspace has leaders.
bool let_leaders_follow(Stage& stage);

}  // namespace cairn::sim::crossing
