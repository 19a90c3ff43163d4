// Directed tests (docs/internals/simulation.md). Each builds an order of events that drawn lives hardly ever have.
#pragma once

#include <string_view>
#include <vector>

#include "test/sim/life.h"

namespace cairn::sim::directed {

std::vector<std::string_view> scenario_names();

// The seed chooses the delays within a scenario. If `life` names no scenario, the seeds take all of them in turn.
LifeReport run_life(uint64_t seed, const LifeOptions& life);

}  // namespace cairn::sim::directed
