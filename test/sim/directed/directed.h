// Directed tests (docs/internals/simulation.md). Each builds an order of events that drawn lives hardly ever have.
#pragma once

#include "test/sim/life.h"

namespace cairn::sim::directed {

// The seeds take the scenarios in turn, and choose the delays within them.
LifeReport run_life(uint64_t seed, bool verbose);

}  // namespace cairn::sim::directed
