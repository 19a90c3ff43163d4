// After the OK of CLIENT PAUSE no write runs through any node, not even through one that was down at that time.
#pragma once

#include "test/sim/crossing/stage.h"

namespace cairn::sim::crossing {

void pause_while_a_node_is_down(Stage& stage);

}  // namespace cairn::sim::crossing
