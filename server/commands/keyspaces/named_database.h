// A keyspace behind a prefix rule knows only its own number, while its clients are in database 0. So a command that
// names a database by number runs as a transaction across keyspaces, which knows that. Pure.
#pragma once

#include "server/commands/command.h"

namespace cairn::server {

// Whether the command is MOVE, or a COPY with enough arguments for its option DB.
inline bool may_name_database(const CommandSpec& spec, Argv argv) {
  constexpr size_t kWordsOfCopyWithDatabase = 5;
  return (spec.flags & kMovesToDatabase) != 0 ||
         ((spec.flags & kCopiesToDatabase) != 0 && argv.size() >= kWordsOfCopyWithDatabase);
}

}  // namespace cairn::server
