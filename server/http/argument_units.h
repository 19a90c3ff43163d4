// The name of an argument of the admin API says its unit, so every argument that follows the convention takes a text
// such as 100MiB or 15d in place of its number. Pure.
#pragma once

#include <cstdint>
#include <string_view>

#include "base/result.h"

namespace cairn::server {

// A name that ends in "bytes" is a size. One that ends in "_ms", "_s" or "seconds" is a length of time, unless it ends
// in "per_s".
bool has_unit(std::string_view name);
// Converts a size or a length of time into the unit of the argument. The error continues a sentence that begins with
// the name. Requires: has_unit(name).
Result<uint64_t> number_in_unit_of(std::string_view name, std::string_view text);

}  // namespace cairn::server
