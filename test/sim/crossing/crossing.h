// The crossing test (docs/internals/simulation.md): lives in which every command meets every feature.
#pragma once

#include "test/sim/crossing/coverage.h"
#include "test/sim/crossing/schedule.h"
#include "test/sim/life.h"

namespace cairn::sim::crossing {

// The seeds from 1 up to this one must give every pair of values a verdict, together with the runs that are then aimed
// at the few pairs whose trials happened to give up.
inline constexpr uint64_t kLivesToCoverAll = 165;
// Other seeds must do so too, if there are many more of them.
constexpr bool must_cover_all(uint64_t first_seed, uint64_t lives) {
  return lives >= (first_seed == 1 ? 1 : 4) * kLivesToCoverAll;
}

const Space& space();
LifeReport run_life(const LifePlan& plan, bool verbose, Coverage& coverage);

}  // namespace cairn::sim::crossing
