// `cairnd status` and `cairnd health`: questions to a running node.
#pragma once

#include "server/cli/parts/command.h"

namespace cairn::server {

// Exit code 0: all is well, or the node is ready. 1: not, or no answer, and standard output says why. 2: the
// configuration is wrong, or the node wants another token.
void add_status_commands(CliTable& table);

}  // namespace cairn::server
