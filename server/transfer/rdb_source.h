// An RDB file as a source of keys: versions 1 to 14 of Redis, and 80 of Valkey.
#pragma once

#include "server/commands/dump/rdb_input.h"
#include "server/transfer/piece.h"

namespace cairn::server::transfer {

inline constexpr std::string_view kAofAdvice =
    "Only RDB files are read: start Redis on a copy of its files, and take one from it with `redis-cli --rdb dump.rdb`";

// Foreign bytes are fine. A fault names its key and offset; the checksum is known only after the last key.
Result<void> read_rdb(rdb::Input::More bytes, size_t piece_bytes, Sink& sink);

}  // namespace cairn::server::transfer
