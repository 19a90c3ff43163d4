// Commands that a session or all ranges answer for a client, as the leader of one range answers them for a script.
#pragma once

#include "server/commands/command.h"

namespace cairn::server {

bool lists_keys(const CommandSpec& spec);        // KEYS, SCAN, DBSIZE and RANDOMKEY do.
std::string_view memory_usage_error(Argv argv);  // Checks the options of MEMORY USAGE. Empty: they are valid.

// Evaluates a command without keys for a script. Its name and arity must have been checked. `whole` says that the range
// has all keys. A command that lists keys requires a view with all keys of its keyspace.
EvalStatus evaluate_keyless(EvalContext& ctx, const CommandSpec& spec, Argv argv, bool whole);

}  // namespace cairn::server
