// Tables that scripts cannot change, so that all runs can share them.
//
// Plain Lua has no such thing. Scripts get an empty table whose metatable finds the contents and refuses every
// assignment. Functions that pass metatables by call one of the last two functions here. No script may ever get hold of
// the table with the contents.
#pragma once

#include "server/lua/vm/stack.h"

namespace cairn::server::lua {

// Replaces the table at the top by a read-only one.
void make_read_only(lua_State* state);
// Pops a table, which the read-only table at `index` shows from now on. `index` does not count from the top.
void set_backing_table(lua_State* state, int index);
// Makes it an error to read a name that the table at the top does not have.
void make_unknown_fields_raise(lua_State* state);

bool is_read_only(lua_State* state, int index);
// Replaces a read-only table on the stack by its contents, and leaves other values alone. `index` counts from the
// bottom. Needs two free places.
void unwrap_read_only_table(lua_State* state, int index);
void raise_if_read_only(lua_State* state, int index);

}  // namespace cairn::server::lua
