#include <cmath>
#include <numbers>

#include "server/lua/library/libraries.h"
#include "server/lua/vm/run_state.h"

namespace cairn::server::lua {
namespace {
// The generator is POSIX's lrand48, so that a seed gives the numbers that it gives in Redis.
uint64_t rand48_state_from_seed(uint32_t seed) { return uint64_t{seed} << 16 | 0x330E; }

// In Redis the generator runs on from one script to the next, so the ids that scripts draw do not repeat. A new state
// of lrand48 for each run would repeat them, so a script without a seed draws from the host's larger generator.
double next_random_fraction() {
  std::optional<uint64_t>& seeded = run_state.random;
  if (seeded) seeded = (*seeded * 0x5DEECE66D + 0xB) & ((uint64_t{1} << 48) - 1);
  const uint64_t value = seeded ? *seeded >> 17 : meter.host->random() >> 33;
  return static_cast<double>(value % INT32_MAX) / INT32_MAX;
}

int math_random(lua_State* state) {
  spend(2 * kStepsPerCall);
  const double fraction = next_random_fraction();
  const int arguments = lua_gettop(state);
  if (arguments > 2) raise_error_with_location(state, "wrong number of arguments");
  if (arguments == 0) {
    lua_pushnumber(state, fraction);
    return 1;
  }
  const double low = arguments == 2 ? luaL_checkint(state, 1) : 1;
  const double high = luaL_checkint(state, arguments);
  if (low > high) raise_bad_argument(state, arguments, "interval is empty");
  lua_pushnumber(state, std::floor(fraction * (high - low + 1)) + low);
  return 1;
}

int math_randomseed(lua_State* state) {
  spend(kStepsPerCall);
  run_state.random = rand48_state_from_seed(static_cast<uint32_t>(luaL_checkinteger(state, 1)));
  return 0;
}

// Charges for fmod, which loops once for each bit by which the exponents of its arguments differ.
int charge_for_fmod(lua_State* state) {
  int dividend = 0, divisor = 0;
  std::frexp(lua_tonumber(state, 1), &dividend);
  std::frexp(lua_tonumber(state, 2), &divisor);
  spend(2 * static_cast<uint64_t>(std::abs(dividend - divisor)));
  return 0;
}
}  // namespace

void push_math_library(lua_State* state) {
  lua_newtable(state);
  for (const char* name : {"abs", "ceil", "deg", "floor", "frexp", "ldexp", "max", "min", "modf", "rad", "sqrt"}) {
    add_metered_stock_functions(state, LUA_MATHLIBNAME, {{.name = name, .steps_per_byte = 2, .steps_per_argument = 3}});
  }
  for (const char* name :
       {"acos", "asin", "atan", "atan2", "cos", "cosh", "exp", "log", "log10", "pow", "sin", "sinh", "tan", "tanh"}) {
    add_metered_stock_functions(state, LUA_MATHLIBNAME, {{.name = name, .steps = 20, .steps_per_byte = 2}});
  }
  for (const char* name : {"fmod", "mod"}) {
    add_metered_stock_functions(state, LUA_MATHLIBNAME,
                                {{.name = name, .steps_per_byte = 2, .prepare = charge_for_fmod}});
  }
  add_functions_to_top_table(state, {{"random", math_random}, {"randomseed", math_randomseed}});
  lua_pushnumber(state, std::numbers::pi);
  lua_setfield(state, -2, "pi");
  lua_pushnumber(state, HUGE_VAL);
  lua_setfield(state, -2, "huge");
}

}  // namespace cairn::server::lua
