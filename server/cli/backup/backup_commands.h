// cairnd backup ...
#pragma once

#include "server/cli/parts/command.h"

namespace cairn::server {

void add_backup_commands(CliTable& table);

}  // namespace cairn::server
