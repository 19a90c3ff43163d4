// Scripts get one function of `os`.
#include "server/lua/library/libraries.h"

namespace cairn::server::lua {
namespace {
constexpr double kSecondsPerStep = 3e-9;

// os.clock is derived from the script's step count, so a script that is run again reads the same values.
int os_clock(lua_State* state) {
  spend(kStepsPerCall);
  lua_pushnumber(state, static_cast<double>(meter.steps_reported + meter.steps_pending) * kSecondsPerStep);
  return 1;
}
}  // namespace

void push_os_library(lua_State* state) {
  lua_newtable(state);
  add_functions_to_top_table(state, {{"clock", os_clock}});
}

}  // namespace cairn::server::lua
