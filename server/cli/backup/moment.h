// Reads a point in time as ISO 8601 writes it. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

namespace cairn::server {

// Takes 2026-12-30T14:05Z, also with seconds and their fraction, and with an offset such as +01:00 in place of Z.
// Returns milliseconds since 1970. Whole seconds mean their last millisecond, because lists cut the fraction off.
std::optional<uint64_t> parse_iso8601_to_unix_ms(std::string_view text);

}  // namespace cairn::server
