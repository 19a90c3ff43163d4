// `cairnd bench`: measurements that need no running cluster.
#pragma once

#include "server/cli/parts/command.h"

namespace cairn::server {

void add_bench_commands(CliTable& table);

}  // namespace cairn::server
