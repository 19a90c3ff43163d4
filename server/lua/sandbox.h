// The globals that scripts see. All code shares one read-only table of globals, whose contents depend on the scope.
#pragma once

#include "server/lua/library/libraries.h"

namespace cairn::server::lua {

// Builds the globals that scripts see. Call it once for each new Lua state.
void build_sandbox(lua_State* state);
void install_scope_globals(lua_State* state, Scope scope);

}  // namespace cairn::server::lua
