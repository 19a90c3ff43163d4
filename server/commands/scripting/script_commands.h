// The table of the commands about scripts and functions.
#pragma once

#include <array>

#include "server/commands/command.h"

namespace cairn::server {

// Makes the table entry of EVAL or of a related command, since they differ in little.
constexpr CommandSpec script_command(std::string_view name, std::string_view arguments, std::string_view summary,
                                     std::string_view since) {
  const bool reads = name.ends_with("_RO");
  CommandSpec spec{.name = name, .arity = -3};
  spec.flags =
      kNoScript | kStale | kSkipMonitor | kNoMandatoryKeys | kRunsScripts | (reads ? kReadOnly : kSendsMessages);
  spec.movable_keys = {MovableKeys::Kind::kCounted, 2};
  spec.categories = kAclSlow | kAclScripting;
  spec.place = CommandPlace::kScript;
  spec.key_flags = reads ? "RO access" : "RW access update";
  spec.arguments = arguments;
  spec.summary = summary;
  spec.since = since;
  if (name.starts_with("FCALL")) spec.form = CommandForm::kFunction;
  if (name.starts_with("EVALSHA")) {
    spec.form = CommandForm::kScriptBySha;
  } else {
    spec.key_notes = reads ? "We cannot tell how the keys will be used so we assume the worst, RO and ACCESS"
                           : "We cannot tell how the keys will be used so we assume the worst, RW and UPDATE";
  }
  return spec;
}

// clang-format off
inline constexpr auto kScriptCommands = std::to_array<CommandSpec>({
    script_command("EVAL", "script numkeys:int [key:key]... [arg]...", "Runs a Lua script", "2.6.0"),
    script_command("EVALSHA", "sha1 numkeys:int [key:key]... [arg]...", "Runs a script that the node knows", "2.6.0"),
    script_command("EVALSHA_RO", "sha1 numkeys:int [key:key]... [arg]...", "Runs a known script that only reads", "7.0.0"),
    script_command("EVAL_RO", "script numkeys:int [key:key]... [arg]...", "Runs a Lua script that only reads", "7.0.0"),
    script_command("FCALL", "function numkeys:int [key:key]... [arg]...", "Runs a function", "7.0.0"),
    script_command("FCALL_RO", "function numkeys:int [key:key]... [arg]...", "Runs a function that only reads", "7.0.0"),
    {.name = "FUNCTION", .arity = -2, .flags = 0, .form = CommandForm::kFunction, .categories = kAclSlow, .session = SessionCommand::kContainer,
     .summary = "Commands about libraries of functions", .since = "7.0.0",
     .differs = "Libraries belong to the whole cluster. [Scripts](../using/scripts.md)"},
    {.name = "SCRIPT", .arity = -2, .flags = 0, .categories = kAclSlow, .session = SessionCommand::kContainer,
     .summary = "Commands about scripts", .since = "2.6.0",
     .differs = "LOAD, FLUSH and KILL reach all nodes. [Scripts](../using/scripts.md)"},
});
// clang-format on

}  // namespace cairn::server
