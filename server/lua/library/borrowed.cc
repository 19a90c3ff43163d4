#include <new>

#include "server/lua/library/libraries.h"

namespace cairn::server::lua {
namespace {
struct Loan {
  Borrowed terms;
  lua_CFunction function;
};

// The function runs in this frame of Lua, so its error messages have the name by which the script called it.
int charge_and_call_stock_function(lua_State* state) {
  const auto& [terms, function] = *static_cast<const Loan*>(lua_touserdata(state, lua_upvalueindex(1)));
  const int arguments = lua_gettop(state);
  uint64_t steps = kStepsPerCall + terms.steps + terms.steps_per_argument * static_cast<uint64_t>(arguments);
  for (int i = 1; terms.steps_per_byte > 0 && i <= arguments; ++i) {
    if (lua_type(state, i) == LUA_TSTRING) steps += terms.steps_per_byte * lua_objlen(state, i);
  }
  spend(steps);
  if (terms.prepare && terms.prepare(state) == 1) return 0;
  const int results = function(state);
  if (results > 1) spend(2 * static_cast<uint64_t>(results));
  if (results == 1 && lua_type(state, -1) == LUA_TSTRING) spend_on_copy(lua_objlen(state, -1));
  return results;
}
}  // namespace

void add_metered_stock_functions(lua_State* state, const char* library, std::initializer_list<Borrowed> functions) {
  lua_getglobal(state, library);
  for (const Borrowed& terms : functions) {
    lua_getfield(state, -1, terms.name);
    const lua_CFunction function = lua_tocfunction(state, -1);
    lua_pop(state, 1);
    new (lua_newuserdata(state, sizeof(Loan))) Loan{terms, function};
    lua_pushcclosure(state, charge_and_call_stock_function, 1);
    lua_setfield(state, -3, terms.name);
  }
  lua_pop(state, 1);
}

}  // namespace cairn::server::lua
