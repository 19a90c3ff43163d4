// The crossing test (docs/internals/simulation.md): lives in which every command meets every feature.
#pragma once

#include "test/sim/crossing/choices.h"
#include "test/sim/life.h"

namespace cairn::sim::crossing {

// A run of so many lives must have let every pair of values meet.
inline constexpr uint64_t kLivesToCoverAll = 540;

const Space& space();
LifeReport run_life(uint64_t seed, bool verbose, Coverage& coverage);

}  // namespace cairn::sim::crossing
