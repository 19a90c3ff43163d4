// Decides the requests that begin, advance and cancel a key move, and keeps other changes from disturbing one
// (docs/design/key-moves.md). Pure.
#pragma once

#include "base/result.h"

namespace cairn::server {

class Directory;
struct DirectoryChange;
struct PlannerFacts;
struct Request;

// As plan_operator_request(), for kBeginKeyMove and kMovePrefixes.
Result<DirectoryChange> plan_key_move_start(const Request& request, const PlannerFacts& facts);
// The same for kAdvanceKeyMove and kCancelKeyMove. If a stage cannot end yet, the error says why.
Result<DirectoryChange> plan_key_move_step(const Request& request, const PlannerFacts& facts);

// Refuses the change that another request has asked for, if it does not go together with the running key move.
Result<void> check_change_beside_key_move(const DirectoryChange& change, const Directory& directory);

}  // namespace cairn::server
