// A script can return any error text, including one with which Cairn reports a failure or steers a command. Such a
// reply therefore travels with a mark in front, and the client's session removes it (docs/design/commands.md#scripts).
//
// Invariant: only a whole reply is marked, never an element of an array.
#pragma once

#include <string>
#include <string_view>

namespace cairn::server {

// A marked reply is still a valid RESP error, but has none of Cairn's codes.
inline constexpr std::string_view kScriptErrorMark = "-\x02";

inline bool is_script_error(std::string_view reply) {
  return reply.starts_with(kScriptErrorMark) && reply.substr(kScriptErrorMark.size()).starts_with('-');
}

// Returns a complete reply as the client gets it.
inline std::string_view without_script_mark(std::string_view reply) {
  if (is_script_error(reply)) [[unlikely]]
    reply.remove_prefix(kScriptErrorMark.size());
  return reply;
}

// Does the same in place, for the reply that begins at `start`.
inline void remove_script_mark(std::string& buffer, size_t start) {
  if (buffer[start] == '-' && is_script_error(std::string_view(buffer).substr(start))) [[unlikely]]
    buffer.erase(start, kScriptErrorMark.size());
}

}  // namespace cairn::server
