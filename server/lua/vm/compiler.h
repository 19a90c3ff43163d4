// The only way from text to a Lua function.
#pragma once

#include <string_view>

#include "server/lua/vm/stack.h"

namespace cairn::server::lua {

// Pushes the function, or returns false and pushes the message. Bytecode is a syntax error, and so is a text that would
// keep Lua's compiler busy for long, because nothing can interrupt that.
bool compile_and_push_chunk(lua_State* state, std::string_view text, const char* chunk_name);

}  // namespace cairn::server::lua
