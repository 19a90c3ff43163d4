// Compares the reply of CAIRN.TRACE with what the simulator itself has seen of the command.
#pragma once

#include "test/sim/life.h"

namespace cairn::sim::traces {

// The seeds take the five protocols in turn, and choose the delays.
LifeReport run_life(uint64_t seed, bool verbose);

}  // namespace cairn::sim::traces
