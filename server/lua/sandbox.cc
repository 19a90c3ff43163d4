#include "server/lua/sandbox.h"

#include "server/lua/vm/read_only.h"

namespace cairn::server::lua {
namespace {
// Pops a table and makes it a read-only field of the table below it.
void set_read_only_table_field(lua_State* state, const char* name) {
  make_read_only(state);
  lua_setfield(state, -2, name);
}

void push_shallow_table_copy(lua_State* state, int table) {
  lua_newtable(state);
  for (lua_pushnil(state); lua_next(state, table);) {
    lua_pushvalue(state, -2);
    lua_insert(state, -2);
    lua_rawset(state, -4);
  }
}

// Adds `string` to the table at the top, and gives its functions to all strings as methods.
void install_string_library(lua_State* state) {
  const int globals = lua_gettop(state);
  lua_pushliteral(state, "");
  lua_newtable(state);
  push_string_library(state);
  lua_pushvalue(state, -1);
  make_read_only(state);
  lua_setfield(state, globals, "string");
  lua_setfield(state, -2, "__index");
  lua_newtable(state);
  lua_getfield(state, globals, "string");
  lua_setfield(state, -2, "__index");
  set_read_only_table_field(state, "__metatable");
  lua_setmetatable(state, -2);
  lua_pop(state, 1);
}

void push_common_globals(lua_State* state) {
  constexpr std::pair<const char*, void (*)(lua_State*)> kLibraries[] = {
      {"bit", push_bit_library},     {"cjson", push_json_library},    {"cmsgpack", push_msgpack_library},
      {"math", push_math_library},   {"struct", push_struct_library}, {"coroutine", push_coroutine_library},
      {"table", push_table_library}, {"os", push_os_library}};
  push_base_library(state);
  install_string_library(state);
  for (const auto& [name, push_library] : kLibraries) {
    push_library(state);
    set_read_only_table_field(state, name);
  }
}

Slot globals_slot(Scope scope) {
  if (scope == Scope::kLoading) return kLoadingGlobalsSlot;
  return scope == Scope::kScript ? kScriptGlobalsSlot : kFunctionGlobalsSlot;
}

// Pops the globals of a scope.
void add_redis_and_store_globals(lua_State* state, Scope scope) {
  push_redis_library(state, scope);
  if (scope == Scope::kLoading) make_unknown_fields_raise(state);
  make_read_only(state);
  lua_pushvalue(state, -1);
  lua_setfield(state, -3, "server");
  lua_setfield(state, -2, "redis");
  make_unknown_fields_raise(state);
  pop_to_slot(state, globals_slot(scope));
}
}  // namespace

void build_sandbox(lua_State* state) {
  for (const Slot slot : {kContentsSlot, kScriptsSlot, kLibrariesSlot}) {
    lua_newtable(state);
    pop_to_slot(state, slot);
  }
  lua_pushliteral(state, "KEYS");
  pop_to_slot(state, kKeysNameSlot);
  lua_pushliteral(state, "ARGV");
  pop_to_slot(state, kArgumentsNameSlot);
  lua_pushcfunction(state, build_error_table_with_location);
  pop_to_slot(state, kErrorHandlerSlot);

  // Scripts never see these tables. Single functions are borrowed from them.
  for (const lua_CFunction open : {luaopen_base, luaopen_math, luaopen_string, luaopen_table}) {
    lua_pushcfunction(state, open);
    lua_call(state, 0, 0);
  }
  push_common_globals(state);
  const int common = lua_gettop(state);
  lua_newtable(state);
  make_read_only(state);
  lua_pushvalue(state, -1);
  lua_replace(state, LUA_GLOBALSINDEX);
  lua_setfield(state, common, "_G");

  push_shallow_table_copy(state, common);
  add_functions_to_top_table(state, {{"__redis__err__handler", build_error_table_with_location}});
  add_redis_and_store_globals(state, Scope::kScript);
  add_redis_and_store_globals(state, Scope::kFunction);
  lua_newtable(state);
  add_redis_and_store_globals(state, Scope::kLoading);
}

void install_scope_globals(lua_State* state, Scope scope) {
  push_slot(state, globals_slot(scope));
  set_backing_table(state, LUA_GLOBALSINDEX);
}

}  // namespace cairn::server::lua
