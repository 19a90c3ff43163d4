// Sizes and lengths of time as people write them: a whole number and one unit, such as 100MiB and 15d. Settings, the
// admin API and the command line all take the same units.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/result.h"
#include "base/types.h"

namespace cairn {

// Takes "8MiB", "512 KiB", "1g" or plain bytes. All units are powers of 1024.
Result<uint64_t> parse_bytes(std::string_view text);
std::string format_bytes(uint64_t bytes);  // As parse_bytes() takes it, in the largest unit that is exact.
std::string size_text(uint64_t bytes);     // Rounds for a reader, as in "1.5 MiB".

// The units are us, ms, s, m, h, d, w and y, which has 365 days. Only 0 needs none.
Result<Duration> parse_duration(std::string_view text);
Result<uint64_t> parse_duration_ms(std::string_view text);  // It also refuses a fraction of a millisecond.
// Uses the largest unit that is exact, up to hours. CONFIG REWRITE stores this text, and after a rollback, 0.33 would
// not read days.
std::string format_duration(Duration duration);
std::string format_duration_ms(uint64_t ms);  // Uses the largest unit that is exact, up to days.

}  // namespace cairn
