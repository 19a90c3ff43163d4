// Lets CLI11 parse the commands of a table, and print their help.
#pragma once

#include <string>
#include <vector>

#include "server/cli/parts/command.h"

namespace cairn::server {

// Runs the command that `words` name, which are without the program. Returns the exit code.
int run_command_line(const CliTable& table, const std::vector<std::string>& words);

}  // namespace cairn::server
