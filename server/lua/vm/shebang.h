// The first line of a script or a library: `#!lua flags=no-writes`, `#!lua name=mine`.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/result.h"

namespace cairn::server::lua {

// Some editors put a byte order mark at the start of UTF-8 files. Cairn ignores it, but Redis and Valkey do not.
std::string_view without_byte_order_mark(std::string_view text);
// Removes the `#!` line from a script. The line break stays, so that lines keep their numbers.
std::string_view without_shebang(std::string_view text);
Result<uint8_t> read_script_flags(std::string_view text);
Result<std::string> read_library_name(std::string_view text);

std::optional<uint8_t> script_flag_from_name(std::string_view name);
// Whether `name` is a valid name for a library or a function.
bool is_valid_function_name(std::string_view name);
inline constexpr std::string_view kInvalidName =
    "Library names can only contain letters, numbers, or underscores(_) and must be at least one character long";

inline Error refusal(std::string_view message) { return {ErrorCode::kInvalidArgument, "ERR " + std::string(message)}; }

}  // namespace cairn::server::lua
