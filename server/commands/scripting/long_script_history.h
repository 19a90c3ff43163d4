// Remembers the scripts that have been too long for the event loop. Such a script runs again in the background, so all
// of its work on the loop is wasted. One that has done so several times in a row gets only a short try. Pure.
#pragma once

#include <cstdint>
#include <map>

#include "server/commands/command.h"

namespace cairn::server {

// The arguments of both functions are those of an internal script command. The history decides only where a script
// runs, and never its result.
class LongScriptHistory {
 public:
  // Returns how many of the usual `units` of a WorkBudget the script gets on the loop.
  uint64_t budget_for(Argv argv, uint64_t units) const;
  void note_run(Argv argv, bool was_too_long);

 private:
  std::map<uint64_t, uint64_t> streaks_;  // For each program, how many runs in a row were too long.
};

}  // namespace cairn::server
