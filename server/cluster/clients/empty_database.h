// What reads see under a number that has no keyspace (docs/internals/decisions/vacant-numbers.md).
#pragma once

#include <cstdint>
#include <string>

#include "server/call/command_call.h"
#include "server/call/loop.h"

namespace cairn::server {

// Evaluates a read, or a transaction of reads, on no rows. So it has the replies and errors that a range would give.
void read_empty_database(const CommandCall& call, const Loop& loop, uint32_t level, RespWriter& reply);
// Of SCAN, CLUSTERSCAN, KEYS, RANDOMKEY, DBSIZE or FLUSHDB, whose arguments are right.
std::string reply_without_keys(const CommandSpec& spec, int proto);

}  // namespace cairn::server
