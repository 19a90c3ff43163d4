// `cairnd export` (docs/operating/moving-out.md).
#pragma once

#include "server/cli/parts/command.h"

namespace cairn::server {

void add_export_command(CliTable& table);

}  // namespace cairn::server
