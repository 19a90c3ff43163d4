#include <algorithm>

#include "server/lua/library/libraries.h"

namespace cairn::server::lua {
namespace {
int string_rep(lua_State* state) {
  spend(kStepsPerCall);
  const std::string_view piece = string_argument_or_raise(state, 1);
  const size_t bytes = piece.size() * static_cast<size_t>(std::max(luaL_checkint(state, 2), 0));
  Text text;
  text.reserve(bytes);
  text.append(piece.substr(0, bytes));
  while (text.size() < bytes) text.append(text, 0, bytes - text.size());
  push_text(state, text);
  return 1;
}

// '%99.99f' of a large number takes microseconds.
int charge_for_formatting_large_numbers(lua_State* state) {
  for (int i = 2; i <= lua_gettop(state); ++i) {
    if (lua_type(state, i) == LUA_TNUMBER && truncated(lua_tonumber(state, i)) == INT64_MIN) spend(3000);
  }
  return 0;
}
}  // namespace

void push_string_library(lua_State* state) {
  lua_newtable(state);
  add_metered_stock_functions(state, LUA_STRLIBNAME,
                              {{.name = "byte", .steps = 5},
                               {.name = "char", .steps = 10, .steps_per_argument = 4},
                               {.name = "dump", .steps = 1000},
                               {.name = "format",
                                .steps_per_byte = 1,
                                .steps_per_argument = kStepsPerNumber,
                                .prepare = charge_for_formatting_large_numbers},
                               {.name = "len"},
                               {.name = "lower", .steps = 10, .steps_per_byte = 1},
                               {.name = "reverse", .steps = 10, .steps_per_byte = 1},
                               {.name = "sub", .steps = 15},
                               {.name = "upper", .steps = 10, .steps_per_byte = 1}});
  add_functions_to_top_table(state, {{"rep", string_rep}});
  add_pattern_functions(state);
}

}  // namespace cairn::server::lua
