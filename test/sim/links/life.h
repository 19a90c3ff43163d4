// A life in which links between nodes are cut, and the replicas that still reach each other must elect a leader
// (docs/internals/simulation.md).
#pragma once

#include "test/sim/life.h"

namespace cairn::sim::links {

// Any 258 consecutive seeds have every pattern of cut links, for each protocol.
LifeReport run_life(uint64_t seed, const LifeOptions& options);

}  // namespace cairn::sim::links
