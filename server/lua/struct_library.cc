#include "server/lua/libraries.h"

namespace cairn::server::lua {

void push_struct_library(lua_State* state) { lua_newtable(state); }

}  // namespace cairn::server::lua
