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
    kUnknown,  // Cairn lacks the command, or its arguments are wrong.
    kNothing,
    kCode,  // FUNCTION or SCRIPT changes the stored code.
    kFlushAll,
    // The kinds from here on concern the database of the command.
    kFlush,
    kIndex,  // The command changes an index or an alias, and no key.
    kSwap,   // SWAPDB exchanges `database` and `other`.
    kMove,   // MOVE takes a key to the database `other`.
    kCopy,   // COPY writes a key into the database `other`.
    kSplit,  // MSET, DEL and UNLINK become one command for each slot.
    kApply,
  };
  Kind kind = Kind::kUnknown;
  const CommandSpec* spec = nullptr;
  uint64_t database = 0;
  std::optional<uint64_t> other = {};
  std::vector<std::string> named_keys = {};  // With kUnknown: the keys of the command, if a running source names them.
};

ReplayAction replay_action_of(const Command& command);
bool changes_libraries(const Command& command, const ReplayAction& replay_action);

// Returns the type of the key of a command in lower case, as the reason to leave it out, or nothing if it is unknown.
std::string unsupported_type_of_command(std::string_view command);
// Whether the name of a command that Cairn lacks tells which key it changes, if any. This holds for the commands of
// known modules and for the arrays of Redis. Any other command may have changed any key.
bool can_omit_by_name(const std::vector<std::string>& words);

}  // namespace cairn::server::transfer
