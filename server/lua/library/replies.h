// Between RESP and the values of Lua.
#pragma once

#include <string_view>

#include "server/lua/vm/stack.h"
#include "server/resp/writer.h"

namespace cairn::server::lua {

// Pushes the value of one whole reply.
void push_reply(lua_State* state, std::string_view reply);
// Pushes {err = ...} of an error line without its '-'. A single word gets the code ERR.
void push_error_table(lua_State* state, std::string_view line);

// Pops a script's result and writes it. No code of the script runs meanwhile.
void write_script_result_as_resp(lua_State* state, RespWriter& out);
// Writes the error that a run ended with: the table of build_error_table_with_location(), at the top.
void write_script_error_reply(lua_State* state, std::string_view script_name, RespWriter& out);

}  // namespace cairn::server::lua
