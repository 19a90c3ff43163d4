// What an import has to do for a command of its source.
#pragma once

#include <optional>

#include "server/transfer/piece.h"

namespace cairn::server {
struct CommandSpec;
}

namespace cairn::server::transfer {

struct ReplayAction {
  enum class Kind : uint8_t {
    kUnknown,  // Cairn lacks the command, or its arguments are wrong
    kNothing,
    kCode,  // of FUNCTION and SCRIPT
    kFlushAll,
    // The rest concerns the database of the command.
    kFlush,
    kSwap,   // of `database` and `other`
    kMove,   // of a key to `other`
    kCopy,   // the same
    kSplit,  // MSET, DEL and UNLINK go to each slot apart
    kApply,
  };
  Kind kind = Kind::kUnknown;
  const CommandSpec* spec = nullptr;
  uint64_t database = 0;
  std::optional<uint64_t> other = {};
};

ReplayAction replay_action_of(const Command& command);

}  // namespace cairn::server::transfer
