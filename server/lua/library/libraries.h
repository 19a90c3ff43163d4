// What scripts can call. Every function spends steps for its work.
#pragma once

#include <initializer_list>

#include "server/lua/vm/stack.h"

namespace cairn::server::lua {

// Each of these pushes a table of functions onto the Lua stack.
void push_base_library(lua_State* state);
void push_coroutine_library(lua_State* state);
void push_math_library(lua_State* state);
void push_os_library(lua_State* state);
void push_string_library(lua_State* state);
void push_table_library(lua_State* state);
void push_bit_library(lua_State* state);
void push_json_library(lua_State* state);
void push_msgpack_library(lua_State* state);
void push_struct_library(lua_State* state);

enum class Scope : uint8_t { kScript, kFunction, kLoading };  // kLoading: the text of a library, outside its functions
void push_redis_library(lua_State* state, Scope scope);

// Each of these adds functions to the table at the top of the Lua stack.
void add_pcall_and_xpcall(lua_State* state);
void add_pattern_functions(lua_State* state);
void add_register_function(lua_State* state);

// Makes {err, source, line} of any error, while the stack still shows where it was raised.
int build_error_table_with_location(lua_State* state);
// Raises {err = "ERR message"}, as the functions of `redis` do.
[[noreturn]] void raise_redis_error(lua_State* state, std::string_view message);

// A function of Lua's own libraries that scripts get.
struct Borrowed {
  const char* name;
  uint64_t steps = 0;           // The steps that a call costs beyond kStepsPerCall.
  uint64_t steps_per_byte = 0;  // The steps that each byte of its string arguments costs.
  uint64_t steps_per_argument = 1;
  // May check and replace the arguments. If it returns 1, it has done the work, and the call returns nothing.
  lua_CFunction prepare = nullptr;
};
// Copies `functions` from Lua's standard table `library` to the table at the top of the stack. They must have no
// upvalues.
void add_metered_stock_functions(lua_State* state, const char* library, std::initializer_list<Borrowed> functions);

}  // namespace cairn::server::lua
