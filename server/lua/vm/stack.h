// Lua's C interface in terms of string_view. This Lua raises errors as C++ exceptions, so destructors run.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <lua.hpp>
#include <span>
#include <string>
#include <string_view>

#include "server/lua/vm/meter.h"

namespace cairn::server::lua {

// The deepest nesting of tables in a reply, in JSON and in MessagePack. It bounds the use of the C stack.
inline constexpr int kNestingMax = 1000;
inline constexpr uint64_t kStepsPerCall = 12;     // The cost of calling a function that is written in C.
inline constexpr uint64_t kStepsPerElement = 10;  // The cost of reading or writing one value of a table.
inline constexpr uint64_t kStepsPerNumber = 100;  // The cost of converting between a number and its digits.

// Charges the script for one more level of recursion in C. Deep levels cost more, because an error would take about a
// microsecond to unwind each.
inline void spend_on_level(int depth) { spend(depth > 16 ? 400 : kStepsPerElement); }

// Fixed places in Lua's registry.
enum Slot : int {
  kContentsSlot = 1,  // read-only table -> the table that has its contents
  kScriptGlobalsSlot,
  kFunctionGlobalsSlot,
  kLoadingGlobalsSlot,
  kKeysNameSlot,
  kArgumentsNameSlot,
  kErrorHandlerSlot,
  kUnwindingHandlerSlot,
  kScriptsSlot,    // number -> compiled script
  kLibrariesSlot,  // number -> the callbacks of a library, in the order of their registration
  kCallbacksSlot,  // the callbacks of the library that is being loaded
};
inline void push_slot(lua_State* state, Slot slot) { lua_rawgeti(state, LUA_REGISTRYINDEX, slot); }
inline void pop_to_slot(lua_State* state, Slot slot) { lua_rawseti(state, LUA_REGISTRYINDEX, slot); }

// Empty unless the value is a string or a number. A number becomes a string in its place.
std::string_view string_at_stack_index(lua_State* state, int index);
std::string_view string_argument_or_raise(lua_State* state, int argument);
void push_text(lua_State* state, std::string_view text);
// Pushes the field without asking a metatable, and returns its type. `table` counts from the bottom.
int push_raw_field(lua_State* state, int table, std::string_view name);
// Adds the functions to the table at the top of the Lua stack.
void add_functions_to_top_table(lua_State* state, std::initializer_list<luaL_Reg> functions);
void set_text_field(lua_State* state, const char* name, std::string_view text);

// Cuts `text` at its first NUL, as Redis does where it passes a text as a C string.
inline std::string_view until_nul(std::string_view text) { return text.substr(0, text.find('\0')); }
// Cuts the fraction off. What does not fit becomes the lowest value, as on x86.
inline int64_t truncated(double number) {
  return number >= -0x1p63 && number < 0x1p63 ? static_cast<int64_t>(number) : INT64_MIN;
}

// Formats a number as printf's %.*g does in the C locale, and returns the length. Requires: the text has room for it.
size_t write_digits(std::span<char> text, double number, int precision);
// The same, charged to the running script.
class Digits {
 public:
  Digits(double number, int precision);
  std::string_view view() const { return {bytes_, size_}; }

 private:
  char bytes_[32];
  size_t size_;
};

[[noreturn]] void raise_stack_top_as_error(lua_State* state);
// Raises a Lua error whose message begins with the calling script's file and line.
[[noreturn]] void raise_error_with_location(lua_State* state, std::string_view message);
[[noreturn]] void raise_bad_argument(lua_State* state, int argument, const std::string& message);

}  // namespace cairn::server::lua
