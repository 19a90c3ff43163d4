// What reads see in a database number that has no keyspace yet (docs/design/commands.md#databases-on-demand).
#pragma once

#include <cstdint>
#include <string>

#include "server/call/command_call.h"
#include "server/call/loop.h"

namespace cairn::server {

// Evaluates a read, or a transaction of reads, on no rows. So it has the replies and errors that a range would give.
void run_read_on_empty_database(const CommandCall& call, const Loop& loop, uint32_t level, const ServerFacts& server,
                                RespWriter& reply);
// The reply of SCAN, CLUSTERSCAN, KEYS, RANDOMKEY, DBSIZE or FLUSHDB in an empty database. Requires: the command's
// arguments are valid.
std::string reply_for_empty_database(const CommandSpec& spec, int proto);

}  // namespace cairn::server
