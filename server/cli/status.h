// `cairnd status` and `cairnd health`: questions to a running node.
#pragma once

#include "server/cli/parts/command.h"

namespace cairn::server {

// Adds `status` and `health`. They exit with 0 if all is well or the node is ready. They exit with 1 if not, or if no
// node answers, and print why. They exit with 2 if the configuration or the token is wrong.
void add_status_commands(CliTable& table);

}  // namespace cairn::server
