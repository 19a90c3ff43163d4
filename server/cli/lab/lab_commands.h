// The commands that start and disturb a cluster on loopback.
#pragma once

#include "server/cli/parts/command.h"

namespace cairn::server {

void add_lab_commands(CliTable& table);

}  // namespace cairn::server
