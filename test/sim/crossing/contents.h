// Compares the keys of the two clusters, as clients can read them.
#pragma once

#include <set>
#include <string>

#include "test/sim/crossing/stage.h"

namespace cairn::sim::crossing {

// Empty: both have the same keys, and those in `keys`, or all if that is null, have the same values and expiries.
// `selected`: by the connections that have used kStranger. Requires: the subject is at rest.
std::string difference_of_contents(Stage& stage, uint32_t selected, const std::set<std::string>* keys);

}  // namespace cairn::sim::crossing
