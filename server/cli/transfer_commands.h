// `cairnd import` and `cairnd verify`.
#pragma once

#include "server/cli/parts/command.h"

namespace cairn::server {

// Exit code 2: an argument or the login is wrong. 1: any other error, or a difference.
void add_transfer_commands(CliTable& table);

}  // namespace cairn::server
