// redis.register_function(name, callback), and the same with a table of named arguments.
#include <algorithm>

#include "base/ascii.h"
#include "server/lua/library/libraries.h"
#include "server/lua/vm/run_state.h"
#include "server/lua/vm/shebang.h"

namespace cairn::server::lua {
namespace {
std::string string_or_raise(lua_State* state, int index, std::string_view error) {
  if (!lua_isstring(state, index)) raise_redis_error(state, error);
  lua_pushvalue(state, index);  // a key must not become a string while lua_next needs it
  spend(lua_objlen(state, -1));
  std::string text(string_at_stack_index(state, -1));
  lua_pop(state, 1);
  return text;
}

// Reads the flag names in the table at the top of the Lua stack.
uint8_t read_function_flags(lua_State* state) {
  if (!lua_istable(state, -1)) {
    raise_redis_error(state, "flags argument to redis.register_function must be a table representing function flags");
  }
  uint8_t flags = 0;
  for (int i = 1; lua_rawgeti(state, -1, i), !lua_isnil(state, -1); ++i) {
    const auto flag = script_flag_from_name(ascii_lower(until_nul(string_or_raise(state, -1, "unknown flag given"))));
    if (!flag) raise_redis_error(state, "unknown flag given");
    flags |= *flag;
    lua_pop(state, 1);
  }
  lua_pop(state, 1);
  return flags;
}

// Leaves the callback as the second value of the stack.
Function read_named_arguments(lua_State* state) {
  if (!lua_istable(state, 1)) {
    raise_redis_error(state,
                      "calling redis.register_function with a single argument is only applicable to Lua table "
                      "(representing named arguments).");
  }
  Function function;
  bool named = false;
  lua_settop(state, 2);
  for (lua_pushnil(state); lua_next(state, 1); lua_pop(state, 1)) {
    const std::string key = ascii_lower(
        until_nul(string_or_raise(state, -2, "named argument key given to redis.register_function must be a string")));
    const std::string must_be = key + " argument given to redis.register_function must be a ";
    if (key == "function_name") {
      function.name = string_or_raise(state, -1, must_be + "string");
      named = true;
    } else if (key == "description") {
      function.description = string_or_raise(state, -1, must_be + "string");
    } else if (key == "callback") {
      if (!lua_isfunction(state, -1)) raise_redis_error(state, must_be + "function");
      lua_pushvalue(state, -1);
      lua_replace(state, 2);
    } else if (key == "flags") {
      function.flags = read_function_flags(state);
    } else {
      raise_redis_error(state, "unknown argument given to redis.register_function");
    }
  }
  if (!named) raise_redis_error(state, "redis.register_function must get a function name argument");
  if (lua_isnil(state, 2)) raise_redis_error(state, "redis.register_function must get a callback argument");
  return function;
}

int register_function(lua_State* state) {
  if (!run_state.loading)
    raise_redis_error(state, "redis.register_function can only be called on FUNCTION LOAD command");
  std::vector<Function>& functions = run_state.loading->functions;
  spend(100 + functions.size() / 2);
  Function function;
  if (lua_gettop(state) == 1) {
    function = read_named_arguments(state);
  } else if (lua_gettop(state) == 2) {
    function.name = string_or_raise(state, 1, "first argument to redis.register_function must be a string");
    if (!lua_isfunction(state, 2)) {
      raise_redis_error(state, "second argument to redis.register_function must be a function");
    }
  } else {
    raise_redis_error(state, "wrong number of arguments to redis.register_function");
  }
  if (!is_valid_function_name(function.name)) raise_redis_error(state, kInvalidName);
  if (std::ranges::find(functions, function.name, &Function::name) != functions.end()) {
    raise_redis_error(state, "Function already exists in the library");
  }
  functions.push_back(std::move(function));
  push_slot(state, kCallbacksSlot);
  lua_pushvalue(state, 2);
  lua_rawseti(state, -2, static_cast<int>(functions.size()));
  return 0;
}
}  // namespace

void add_register_function(lua_State* state) {
  add_functions_to_top_table(state, {{"register_function", register_function}});
}

}  // namespace cairn::server::lua
