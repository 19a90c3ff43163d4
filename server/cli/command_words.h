// A first pass over a command line. It reports a mistyped word with the nearest valid one, and separates the
// configuration settings from the other words. Pure.
#pragma once

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/result.h"
#include "server/cli/parts/command.h"

namespace cairn::server {

struct CommandWords {
  std::vector<std::string> words;                             // All words that are no settings.
  std::vector<std::pair<std::string, std::string>> settings;  // "--a.b_c=value" or "--a.b_c value"
};

// `words` is the command line without the program's name. `keys` are the keys of the configuration.
Result<CommandWords> classify_command_line(const CliTable& table, const std::vector<std::string>& words,
                                           const std::vector<std::string_view>& keys);

// Returns the commands and groups that are directly in `group`. An empty name means the top level.
std::vector<const CliCommand*> direct_subcommands_of(const CliTable& table, std::string_view group);
inline std::string_view last_word(std::string_view name) { return name.substr(name.rfind(' ') + 1); }
inline bool is_option(const CliArgument& argument) { return argument.name.starts_with('-'); }

}  // namespace cairn::server
