// After the OK of a revocation no command begins under the old rule, but on a node that reports itself stale.
#pragma once

#include "test/sim/crossing/stage.h"

namespace cairn::sim::crossing {

// It takes a right away and gives it back, several times, while one node is paused, cut off or restarted.
void revoke_under_faults(Stage& stage);

}  // namespace cairn::sim::crossing
