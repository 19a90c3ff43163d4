// Lengths of time as people write them for a retention: a whole number and one unit, such as 15d. Pure.
#pragma once

#include <cstdint>
#include <string>

#include "server/http/units.h"

namespace cairn::server {

// The inverse of parse_duration_with_unit_ms().
std::string long_duration_text(uint64_t ms);  // Uses the largest unit that is exact, up to days.

}  // namespace cairn::server
