// CAIRN.TRACE, which the session takes off the front of a command (server/session/traced_command.h).
#pragma once

#include <array>

#include "server/commands/command.h"

namespace cairn::server {

// clang-format off
inline constexpr auto kTraceCommands = std::to_array<CommandSpec>({
    {.name = "CAIRN.TRACE", .arity = -2, .flags = kNoScript, .categories = kAclSlow | kAclConnection, .session = SessionCommand::kWith,
     .arguments = "command [arg]...", .summary = "Runs a command or EXEC, and returns its reply and its steps on all nodes", .since = "7.0.0",
     .differs = "Not in Redis. [Tracing a command](../using/lab.md#trace-a-command)"},
});
// clang-format on

inline bool is_trace(const CommandSpec& spec) {
  return spec.session == SessionCommand::kWith && spec.name == kTraceCommands[0].name;
}

// Whether `command` is a CAIRN.TRACE, CAIRN.WITH or CAIRN.ONCE, and another command follows it.
inline bool is_prefix(const Invocation& command) {
  return command.spec != nullptr && command.spec->session == SessionCommand::kWith && command.has_arity();
}

// Returns the command that follows a prefix. Requires: is_prefix(prefix).
inline Invocation behind_prefix(const Invocation& prefix) {
  return look_up(prefix.argv.subspan(is_trace(*prefix.spec) ? 1 : 2));
}

inline Invocation without_prefixes(Invocation command) {
  while (is_prefix(command)) command = behind_prefix(command);
  return command;
}

}  // namespace cairn::server
