// Replays the FUNCTION and SCRIPT commands of a source.
#pragma once

#include <set>
#include <string>

#include "server/transfer/import_survey.h"

namespace cairn::server::transfer {

using LibraryNames = std::set<std::string>;

// Function libraries belong to the whole cluster, which may have some of other applications. So a command that removes
// all libraries of the source removes only those in `of_source`. The command keeps that set current.
//
// These commands have no slot that could record their position, so they are sent in a form that is safe to repeat.
Result<void> replay_code_command(Target& target, const Command& command, LibraryNames& of_source);
Result<void> delete_libraries(Target& target, LibraryNames& names);  // Empties `names` too.

}  // namespace cairn::server::transfer
