// The options with which `import` and `verify` connect to a running Redis or Valkey.
#pragma once

#include "server/cli/parts/command.h"
#include "server/transfer/live/source_client.h"

namespace cairn::server {

std::vector<CliArgument> redis_source_cli_options();  // --from, and those of its login and TLS
Result<transfer::SourceAccess> source_access_from_options(const CliInput& input, uint64_t timeout_s);

}  // namespace cairn::server
