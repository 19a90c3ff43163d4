// Lengths of time as people write them for a retention: a whole number and one unit, such as 15d. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace cairn::server {

// Returns milliseconds, or nothing if the text is malformed or too large. The units are ms, s, m, h, d, w and y, which
// is 365 days.
std::optional<uint64_t> parse_long_duration(std::string_view text);
std::string long_duration_text(uint64_t ms);  // Uses the largest unit that is exact, up to days.

}  // namespace cairn::server
