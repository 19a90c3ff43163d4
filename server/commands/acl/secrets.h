// Passwords: how they are kept and compared, and where commands have them. Pure.
#pragma once

#include <string>
#include <string_view>

#include "server/commands/command.h"

namespace cairn::server::acl {

// Returns the SHA-256, as 64 hexadecimal digits in lower case.
std::string sha256_hex_of_secret(std::string_view secret);
// It takes the same time wherever the two differ.
bool constant_time_hash_equals(std::string_view a, std::string_view b);

// Whether the argument at this index is a secret, which no log and no monitor may show.
bool is_secret(Argv argv, size_t at);
inline constexpr std::string_view kRedacted = "(redacted)";

}  // namespace cairn::server::acl
