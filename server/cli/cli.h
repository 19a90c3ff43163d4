#pragma once

#include "server/cli/parts/command.h"

namespace cairn::server {
CliTable all_commands();
// The whole command line of cairnd. Returns the exit code.
int run_cli(int argc, char** argv);
}  // namespace cairn::server
