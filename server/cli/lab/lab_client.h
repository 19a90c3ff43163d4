// `cairnd lab ...`: asks the lab of a running demo.
#pragma once

#include "server/cli/parts/command.h"

namespace cairn::server {

// Exit code 2: the command line or the token is wrong. 1: no lab answers, or the node is not in a state for that.
void add_lab_fault_commands(CliTable& table);

}  // namespace cairn::server
