// A life without faults, in which the planner must find the place of the leaders under a steady load, and then rest.
#pragma once

#include "test/sim/life.h"

namespace cairn::sim::steady {

LifeReport run_life(uint64_t seed, const LifeOptions& options);

}  // namespace cairn::sim::steady
