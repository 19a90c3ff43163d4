// Arguments and values as Redis reads them: integers, positions in a string, floating point numbers.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>

#include "server/commands/key_access.h"
#include "server/resp/number.h"

namespace cairn::server {

inline constexpr std::string_view kInvalidCursor = "ERR invalid cursor";
inline constexpr std::string_view kNotAFloat = "ERR value is not a valid float";
inline constexpr std::string_view kWouldBeInfinite = "ERR increment would produce NaN or Infinity";

// False: `error` was answered.
inline bool read_integer(EvalContext& ctx, std::string_view text, int64_t& value,
                         std::string_view error = kNotAnInteger) {
  if (parse_integer(text, value)) return true;
  ctx.reply.error(error);
  return false;
}

// First and last position of something with `total` elements; negative ones count from the end. Empty: start > end.
struct Positions {
  int64_t start = 0;
  int64_t end = 0;

  bool empty() const { return start > end; }
  // Redis looks at this before it counts from the end, and before it reads later arguments.
  bool reversed_from_end() const { return start < 0 && end < 0 && start > end; }
  Positions within(int64_t total) const {
    const auto from_end = [total](int64_t at) { return std::max<int64_t>(at < 0 ? at + total : at, 0); };
    return {from_end(start), std::min(from_end(end), total - 1)};
  }
};

// strtold() of the whole text. False: not a number, NaN, or beyond what a long double holds; infinity is a number.
bool parse_float(std::string_view text, long double& value);
// Up to 17 digits behind the point, none of them a trailing zero.
std::string format_float(long double value);

inline bool is_flush_mode(Argv options) {
  return options.empty() || (options.size() == 1 &&
                             (equals_ignoring_case(options[0], "SYNC") || equals_ignoring_case(options[0], "ASYNC")));
}

inline constexpr uint64_t kScanPageKeysMax = 1000;  // that one evaluation looks at
struct ScanOptions {
  uint64_t count = 10;
  std::optional<std::string_view> pattern;
  std::optional<std::string_view> type;  // SCAN and CLUSTERSCAN
  std::optional<uint16_t> slot;          // CLUSTERSCAN
  bool names_only = false;               // HSCAN and ZSCAN
};
uint64_t rows_to_look_at(const ScanOptions& options);  // for one page
// Both answer an empty text, or the error in Redis' words. Cursors are read as strtoul() does.
std::string_view parse_scan_cursor(std::string_view text, uint64_t& cursor);
// `options`: what follows the cursor. `with_type`: TYPE is one of them. `names_only`: the word that sets that option.
std::string_view parse_scan_options(Argv options, bool with_type, ScanOptions& parsed,
                                    std::string_view names_only = {});

}  // namespace cairn::server
