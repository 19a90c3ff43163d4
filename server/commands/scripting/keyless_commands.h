// Commands that a session or all ranges answer for a client, as the leader of one range answers them for a script.
#pragma once

#include "server/commands/command.h"

namespace cairn::server {

bool lists_keys(const CommandSpec& spec);        // KEYS, SCAN, DBSIZE and RANDOMKEY do.
std::string_view memory_usage_error(Argv argv);  // Checks the options of MEMORY USAGE. Empty: they are valid.

// Evaluates a command without keys for a script. Its name and arity must have been checked. `whole` says that the range
// has all keys. A command that lists keys requires a view with all keys of its keyspace.
EvalStatus evaluate_keyless(EvalContext& ctx, const CommandSpec& spec, Argv argv, bool whole);
// Evaluates a command that lists keys, on all keyspaces of `database`. Requires: the view spans database 0.
EvalStatus evaluate_listing(EvalContext& ctx, const CommandSpec& spec, Argv argv, const DatabaseZero& database);
// Returns the glob pattern of a command that lists keys, which is `*` if it has none or its arguments are wrong.
std::string_view pattern_of_listing(const CommandSpec& spec, Argv argv);

}  // namespace cairn::server
