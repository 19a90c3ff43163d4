// Lua's C interface in terms of string_view. This Lua raises errors as C++ exceptions, so destructors run.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <lua.hpp>
#include <string>
#include <string_view>

#include "server/lua/vm/meter.h"

namespace cairn::server::lua {

// Of tables in a reply, in JSON and in MessagePack. It bounds the C stack.
inline constexpr int kNestingMax = 1000;
inline constexpr uint64_t kStepsPerCall = 12;     // of a function that is written in C
inline constexpr uint64_t kStepsPerElement = 10;  // to read or write one value of a table
inline constexpr uint64_t kStepsPerNumber = 100;  // between a number and its digits

// For one more level of a recursion in C. An error would have to unwind it, which takes about a microsecond.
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
  kCallbacksSlot,  // of the library that is being loaded
};
inline void push_slot(lua_State* state, Slot slot) { lua_rawgeti(state, LUA_REGISTRYINDEX, slot); }
inline void pop_to_slot(lua_State* state, Slot slot) { lua_rawseti(state, LUA_REGISTRYINDEX, slot); }

// Empty unless the value is a string or a number. A number becomes a string in its place.
std::string_view text_at(lua_State* state, int index);
std::string_view check_text(lua_State* state, int argument);
void push_text(lua_State* state, std::string_view text);
// Pushes the field without asking a metatable, and returns its type. `table` counts from the bottom.
int push_raw_field(lua_State* state, int table, std::string_view name);
// Into the table at the top.
void set_functions(lua_State* state, std::initializer_list<luaL_Reg> functions);
void set_text_field(lua_State* state, const char* name, std::string_view text);

// Many texts pass through C strings in Redis.
inline std::string_view until_nul(std::string_view text) { return text.substr(0, text.find('\0')); }
// Cuts the fraction off. What does not fit becomes the lowest value, as on x86.
inline int64_t truncated(double number) {
  return number >= -0x1p63 && number < 0x1p63 ? static_cast<int64_t>(number) : INT64_MIN;
}

// As printf's %.*g in the C locale.
class Digits {
 public:
  Digits(double number, int precision);
  std::string_view view() const { return {bytes_, size_}; }

 private:
  char bytes_[32];
  size_t size_;
};

[[noreturn]] void raise_top(lua_State* state);
// With the caller's file and line in front.
[[noreturn]] void raise_text(lua_State* state, std::string_view message);
[[noreturn]] void raise_bad_argument(lua_State* state, int argument, const std::string& message);

}  // namespace cairn::server::lua
