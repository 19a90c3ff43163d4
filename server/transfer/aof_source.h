// The commands of an append-only file, or of the stream that Redis sends to its replicas.
#pragma once

#include "server/commands/dump/rdb_input.h"
#include "server/transfer/piece.h"

namespace cairn::server::transfer {

struct CommandsRead {
  uint64_t offset = 0;    // behind the last whole command or transaction
  uint64_t database = 0;  // that is selected there
};

// Foreign bytes are fine. It goes on from `at`, where `in` stands, until `in` ends or `at` has passed `until`. SELECT,
// MULTI and EXEC do not reach the sink, nor does a command or transaction that is cut off. The sink gets
// each command as rewrite_propagated() leaves it.
Result<void> read_commands(rdb::Input& in, CommandsRead& at, uint64_t until, Sink& sink);

}  // namespace cairn::server::transfer
