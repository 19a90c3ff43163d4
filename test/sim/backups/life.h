// A backup and its restore under faults (docs/internals/simulation.md#modes).
#pragma once

#include "test/sim/life.h"

namespace cairn::sim::backups {

LifeReport run_life(uint64_t seed, bool verbose);

}  // namespace cairn::sim::backups
