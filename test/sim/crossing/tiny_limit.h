// The keyspace of a life gets a size limit that only a few keys fit into, and a policy that is drawn.
#pragma once

#include "test/sim/crossing/stage.h"

namespace cairn::sim::crossing {

// The plain node would evict other keys, so it is left behind. The life's keyspace must be one that may have a limit.
void live_under_tiny_limit(Stage& stage, const Choices& life);

}  // namespace cairn::sim::crossing
