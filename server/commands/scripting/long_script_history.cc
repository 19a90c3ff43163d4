#include "server/commands/scripting/long_script_history.h"

#include <bit>

#include "server/commands/scripting/script_call.h"

namespace cairn::server {
namespace {
constexpr size_t kLongScriptsMax = 64;
// The short try lets a call that has little to do, such as one that finds its queue empty, finish on the loop.
constexpr uint64_t kShortTryDivisor = 16;
constexpr uint64_t kFullTryEvery = 64;

uint64_t program_of_script_command(Argv argv) {
  return ScriptCall::parse(argv).transform(&ScriptCall::program_identity_hash).value_or(0);
}
}  // namespace

// A short try cannot show that a script would fit the usual budget again. So it gets that budget at growing intervals,
// and leaves the loop without need at most as often as it has had to before.
uint64_t LongScriptHistory::budget_for(Argv argv, uint64_t units) const {
  if (streaks_.empty()) return units;
  const auto found = streaks_.find(program_of_script_command(argv));
  if (found == streaks_.end()) return units;
  return std::has_single_bit(found->second) || found->second % kFullTryEvery == 0 ? units : units / kShortTryDivisor;
}

void LongScriptHistory::note_run(Argv argv, bool was_too_long) {
  if (!was_too_long && streaks_.empty()) return;
  const uint64_t program = program_of_script_command(argv);
  if (!was_too_long) return void(streaks_.erase(program));
  if (streaks_.size() == kLongScriptsMax && !streaks_.contains(program)) streaks_.clear();
  ++streaks_[program];
}

}  // namespace cairn::server
