// Sizes and lengths of time as people write them, such as 100MiB and 15d. The name of an argument of the admin API says
// its unit, so every argument that follows the convention takes such a text in place of its number. Pure.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string_view>
#include <utility>

#include "base/result.h"

namespace cairn::server {

inline constexpr uint64_t kMsOfDay = 86'400'000;
inline constexpr std::array<std::pair<std::string_view, uint64_t>, 7> kLongUnits{{{"y", 365 * kMsOfDay},
                                                                                  {"w", 7 * kMsOfDay},
                                                                                  {"d", kMsOfDay},
                                                                                  {"h", 3'600'000},
                                                                                  {"m", 60'000},
                                                                                  {"s", 1000},
                                                                                  {"ms", 1}}};

// Returns milliseconds, or nothing if the text is malformed or too large. It is a whole number and one of kLongUnits.
std::optional<uint64_t> parse_duration_with_unit_ms(std::string_view text);

// A name that ends in "bytes" is a size. One that ends in "_ms", "_s" or "seconds" is a length of time, unless it ends
// in "per_s".
bool has_unit(std::string_view name);
// Converts a size or a length of time into the unit of the argument. The error continues a sentence that begins with
// the name. Requires: has_unit(name).
Result<uint64_t> number_in_unit_of(std::string_view name, std::string_view text);

}  // namespace cairn::server
