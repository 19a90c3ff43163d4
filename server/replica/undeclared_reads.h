// Checks the invariant on which the order of a leader's commands rests: a client's command reads only keys that it has
// named, or has declared with RowView::use_key(), unless it lists keys. Only the simulator pays for this check.
#pragma once

#include "server/replica/commit/replica_state.h"
#include "server/replica/evaluation/evaluator.h"

namespace cairn::server {

inline constexpr std::string_view kUndeclaredRead = "has neither named nor declared";  // The log line has these words.

// Calls `evaluate`, which has the evaluator run the call once, and logs an error if the command breaks the invariant.
Evaluation evaluate_checked(const ReplicaState& replica, Evaluator& evaluator, const CommandCall& call,
                            const std::function<Evaluation()>& evaluate);

}  // namespace cairn::server
