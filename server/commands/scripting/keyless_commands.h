// Commands that a session or all ranges answer for a client, as the leader of one range answers them for a script.
#pragma once

#include "server/commands/command.h"

namespace cairn::server {

// The name and the number of the arguments are right. `whole`: the range has all keys.
EvalStatus evaluate_keyless(EvalContext& ctx, const CommandSpec& spec, Argv argv, bool whole);

}  // namespace cairn::server
