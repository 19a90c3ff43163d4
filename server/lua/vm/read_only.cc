#include "server/lua/vm/read_only.h"

namespace cairn::server::lua {
namespace {
constexpr std::string_view kReadOnlyMessage = "Attempt to modify a readonly table";

int raise_read_only_error(lua_State* state) { raise_error_with_location(state, kReadOnlyMessage); }

int raise_unknown_global(lua_State* state) {
  if (!lua_isstring(state, 2)) {
    raise_error_with_location(state, "Second argument to luaProtectedTableError must be a string or number");
  }
  return luaL_error(state, "Script attempted to access nonexistent global variable '%s'", lua_tostring(state, 2));
}

// Pushes the contents of the read-only table at `index`. For any other value it pushes nothing and returns false.
bool push_backing_table(lua_State* state, int index) {
  if (!lua_istable(state, index) || !lua_getmetatable(state, index)) return false;
  lua_pop(state, 1);
  push_slot(state, kContentsSlot);
  lua_pushvalue(state, index);
  lua_rawget(state, -2);
  lua_remove(state, -2);
  if (lua_istable(state, -1)) return true;
  lua_pop(state, 1);
  return false;
}
}  // namespace

void make_read_only(lua_State* state) {
  lua_newtable(state);
  lua_newtable(state);
  add_functions_to_top_table(state, {{"__newindex", raise_read_only_error}});
  lua_setmetatable(state, -2);
  lua_insert(state, -2);
  set_backing_table(state, lua_gettop(state) - 1);
}

void set_backing_table(lua_State* state, int index) {
  push_slot(state, kContentsSlot);
  lua_pushvalue(state, index);
  lua_pushvalue(state, -3);
  lua_rawset(state, -3);
  lua_getmetatable(state, index);
  lua_pushvalue(state, -3);
  lua_setfield(state, -2, "__index");
  lua_pop(state, 3);
}

void make_unknown_fields_raise(lua_State* state) {
  lua_newtable(state);
  add_functions_to_top_table(state, {{"__index", raise_unknown_global}});
  lua_newtable(state);
  add_functions_to_top_table(state, {{"__index", raise_unknown_global}});
  make_read_only(state);
  lua_setfield(state, -2, "__metatable");
  lua_setmetatable(state, -2);
}

bool is_read_only(lua_State* state, int index) {
  if (!push_backing_table(state, index)) return false;
  lua_pop(state, 1);
  return true;
}

void unwrap_read_only_table(lua_State* state, int index) {
  if (push_backing_table(state, index)) lua_replace(state, index);
}

void raise_if_read_only(lua_State* state, int index) {
  if (!is_read_only(state, index)) return;
  push_text(state, kReadOnlyMessage);
  raise_stack_top_as_error(state);
}

}  // namespace cairn::server::lua
