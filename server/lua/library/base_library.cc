// Lua's global functions, except pcall and xpcall (protected_calls.cc).
#include <utility>

#include "server/lua/library/libraries.h"
#include "server/lua/vm/compiler.h"
#include "server/lua/vm/read_only.h"
#include "server/lua/vm/run_state.h"

namespace cairn::server::lua {
namespace {
int unwrap_read_only_argument(lua_State* state) {
  unwrap_read_only_table(state, 1);
  return 0;
}

int check_rawset_target_writable(lua_State* state) {
  if (lua_gettop(state) >= 3) raise_if_read_only(state, 1);
  return 0;
}

int check_setmetatable_target_writable(lua_State* state) {
  if (lua_istable(state, 2) || lua_isnil(state, 2)) raise_if_read_only(state, 1);
  return 0;
}

int charge_for_number_tostring(lua_State* state) {
  if (lua_type(state, 1) == LUA_TNUMBER) spend(kStepsPerNumber);
  return 0;
}

int base_next(lua_State* state) {
  spend(kStepsPerCall + kStepsPerElement);
  luaL_checktype(state, 1, LUA_TTABLE);
  lua_settop(state, 2);
  unwrap_read_only_table(state, 1);
  if (lua_next(state, 1)) return 2;
  lua_pushnil(state);
  return 1;
}

int ipairs_iterator(lua_State* state) {
  spend(kStepsPerCall);
  const auto index = static_cast<int>(static_cast<unsigned>(luaL_checkinteger(state, 2)) + 1);
  luaL_checktype(state, 1, LUA_TTABLE);
  lua_pushinteger(state, index);
  lua_rawgeti(state, 1, index);
  return lua_isnil(state, -1) ? 0 : 2;
}

// pairs and ipairs. The upvalues are the iterator and its first key.
int push_pairs_iterator_triple(lua_State* state) {
  spend(kStepsPerCall);
  luaL_checktype(state, 1, LUA_TTABLE);
  lua_pushvalue(state, lua_upvalueindex(1));
  lua_pushvalue(state, 1);
  lua_pushvalue(state, lua_upvalueindex(2));
  return 3;
}

// Replaces Lua's unpack, which overflows when it counts its results (CVE-2025-46817).
int base_unpack(lua_State* state) {
  spend(kStepsPerCall);
  luaL_checktype(state, 1, LUA_TTABLE);
  const int64_t first = luaL_optint(state, 2, 1);
  const int64_t last = lua_isnoneornil(state, 3) ? static_cast<int>(lua_objlen(state, 1)) : luaL_checkint(state, 3);
  if (first > last) return 0;
  const int64_t count = last - first + 1;
  if (count > LUAI_MAXCSTACK || !lua_checkstack(state, static_cast<int>(count))) {
    raise_error_with_location(state, "too many results to unpack");
  }
  spend(4 * static_cast<uint64_t>(count));
  for (int64_t i = first; i <= last; ++i) lua_rawgeti(state, 1, static_cast<int>(i));
  return static_cast<int>(count);
}

int push_compiled_chunk_or_error(lua_State* state, std::string_view text, const char* chunk_name) {
  if (compile_and_push_chunk(state, text, chunk_name)) return 1;
  lua_pushnil(state);
  lua_insert(state, -2);
  return 2;
}

int base_loadstring(lua_State* state) {
  const std::string_view text = string_argument_or_raise(state, 1);
  const char* name = luaL_optstring(state, 2, text.data());
  spend_on_copy(lua_objlen(state, 2));
  return push_compiled_chunk_or_error(state, text, name);
}

// All pieces are read first, because no code of the script may run while the collector is stopped. Lua's `load` returns
// the errors of the reader, so the reading is protected by the upvalue, which is pcall.
int read_source_from_load_reader(lua_State* state) {
  Text text;
  while (true) {
    spend(2 * kStepsPerCall);
    lua_pushvalue(state, 1);
    lua_call(state, 0, 1);
    if (!lua_isnil(state, -1) && !lua_isstring(state, -1)) {
      luaL_where(state, 3);  // Level 3 is the script, below the frames of pcall and load.
      push_text(state, "reader function must return a string");
      lua_concat(state, 2);
      raise_stack_top_as_error(state);
    }
    const std::string_view piece = string_at_stack_index(state, -1);
    if (piece.empty()) break;
    text.append(piece);
    lua_pop(state, 1);
  }
  push_text(state, text);
  return 1;
}

int base_load(lua_State* state) {
  const char* name = luaL_optstring(state, 2, "=(load)");
  luaL_checktype(state, 1, LUA_TFUNCTION);
  spend_on_copy(lua_objlen(state, 2));
  lua_pushvalue(state, lua_upvalueindex(1));
  lua_pushcfunction(state, read_source_from_load_reader);
  lua_pushvalue(state, 1);
  lua_call(state, 2, 2);
  if (lua_toboolean(state, -2)) return push_compiled_chunk_or_error(state, string_at_stack_index(state, -1), name);
  lua_pushnil(state);
  lua_insert(state, -2);
  return 2;
}

int base_collectgarbage(lua_State* state) {
  enum Option : int { kStop, kRestart, kCollect, kCount, kStep, kSetPause, kSetStep };
  static constexpr const char* kOptions[] = {"stop", "restart",  "collect",    "count",
                                             "step", "setpause", "setstepmul", nullptr};
  spend(4 * kStepsPerCall);
  const int option = luaL_checkoption(state, 1, "collect", kOptions);
  const int value = luaL_optint(state, 2, 0);
  double result = 0;
  if (option == kCollect) collect_garbage(state);
  if (option == kCount) result = lua_gc(state, LUA_GCCOUNT, 0) + lua_gc(state, LUA_GCCOUNTB, 0) / 1024.0;
  if (option == kSetPause) result = std::exchange(run_state.collector_pause, value);
  if (option == kSetStep) result = std::exchange(run_state.collector_step, value);
  if (option == kStep) {
    spend(2000);
    lua_pushboolean(state, lua_gc(state, LUA_GCSTEP, 0));
  } else {
    lua_pushnumber(state, result);
  }
  return 1;
}
}  // namespace

void push_base_library(lua_State* state) {
  lua_newtable(state);
  add_metered_stock_functions(state, "_G",
                              {{.name = "assert"},
                               {.name = "error"},
                               {.name = "gcinfo"},
                               {.name = "getmetatable", .steps = 15, .prepare = unwrap_read_only_argument},
                               {.name = "rawequal"},
                               {.name = "rawget", .prepare = unwrap_read_only_argument},
                               {.name = "rawset", .prepare = check_rawset_target_writable},
                               {.name = "select"},
                               {.name = "setmetatable", .steps = 25, .prepare = check_setmetatable_target_writable},
                               {.name = "tonumber", .steps = 30, .steps_per_byte = 2},
                               {.name = "tostring", .steps = 40, .prepare = charge_for_number_tostring},
                               {.name = "type", .steps = 5}});
  add_functions_to_top_table(state, {{"collectgarbage", base_collectgarbage},
                                     {"loadstring", base_loadstring},
                                     {"next", base_next},
                                     {"unpack", base_unpack}});
  set_text_field(state, "_VERSION", LUA_VERSION);
  add_pcall_and_xpcall(state);

  lua_getfield(state, -1, "pcall");
  lua_pushcclosure(state, base_load, 1);
  lua_setfield(state, -2, "load");
  lua_pushcfunction(state, base_next);
  lua_pushnil(state);
  lua_pushcclosure(state, push_pairs_iterator_triple, 2);
  lua_setfield(state, -2, "pairs");
  lua_pushcfunction(state, ipairs_iterator);
  lua_pushinteger(state, 0);
  lua_pushcclosure(state, push_pairs_iterator_triple, 2);
  lua_setfield(state, -2, "ipairs");
}

}  // namespace cairn::server::lua
