// One run of a script against the rows of a range.
#pragma once

#include "server/commands/scripting/script_call.h"

namespace cairn::server {

// Runs the script. Like every evaluator it gives up where rows are missing, and is run again from its beginning.
EvalStatus run_script(EvalContext& ctx, const ScriptCall& call);

}  // namespace cairn::server
