// JSON as the library cjson of Redis reads and writes it. Both raise errors of Lua.
#pragma once

#include <string_view>

#include "server/lua/vm/run_state.h"
#include "server/lua/vm/stack.h"

namespace cairn::server::lua {

// Encodes the value at the top of the Lua stack as JSON. It may replace that value.
Text encode_json(lua_State* state, const JsonSettings& settings);
// Pushes the value. A NUL must follow `text`, as it follows every string of Lua.
void decode_json(lua_State* state, const JsonSettings& settings, std::string_view text);

}  // namespace cairn::server::lua
