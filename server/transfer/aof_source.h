// The commands of an append-only file, or of the stream that Redis sends to its replicas.
#pragma once

#include "server/commands/dump/rdb_input.h"
#include "server/transfer/piece.h"

namespace cairn::server::transfer {

// How far the commands of a source have been read.
struct CommandsRead {
  uint64_t offset = 0;    // The offset just after the last whole command or transaction.
  uint64_t database = 0;  // The database that is selected at `offset`.
};

// Hands the commands of `in` to the sink, each as rewrite_replicated_command() leaves it. It begins at `at`, where `in`
// must stand, and advances `at` until `in` ends or `at` has passed `until`. SELECT, MULTI and EXEC do not reach the
// sink, nor does a command or transaction that is cut off. The input may be any bytes.
Result<void> read_aof_commands_into_sink(rdb::Input& in, CommandsRead& at, uint64_t until, Sink& sink);

}  // namespace cairn::server::transfer
