// A run with a primary and a standby zone: an incident that loses nothing, and then the loss of the primary and a
// forced recovery (docs/internals/simulation.md).
#pragma once

#include "test/sim/life.h"

namespace cairn::sim::zones {

LifeReport run_life(uint64_t seed, const LifeOptions& options);

}  // namespace cairn::sim::zones
