// `cairn-sim --mode stays`: a fault begins and never ends. The healthy nodes must serve, and status must be true.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "test/sim/life.h"

namespace cairn::sim::stays {

// Requires: `options.fault` is empty or a fault's name.
LifeReport run_life(uint64_t seed, const LifeOptions& options);

bool is_fault_name(std::string_view name);  // "none" is one too.
std::string fault_names();                  // Each name has a line.

}  // namespace cairn::sim::stays
