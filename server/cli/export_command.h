// `cairnd export` (docs/operating/migration.md#export-to-redis).
#pragma once

#include "server/cli/parts/command.h"

namespace cairn::server {

void add_export_command(CliTable& table);

}  // namespace cairn::server
