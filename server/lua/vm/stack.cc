#include "server/lua/vm/stack.h"

#include <charconv>
#include <cmath>
#include <utility>

namespace cairn::server::lua {

std::string_view string_at_stack_index(lua_State* state, int index) {
  if (lua_type(state, index) == LUA_TNUMBER) spend(kStepsPerNumber);
  size_t size = 0;
  const char* bytes = lua_tolstring(state, index, &size);
  return {bytes ? bytes : "", size};
}

std::string_view string_argument_or_raise(lua_State* state, int argument) {
  if (!lua_isstring(state, argument)) luaL_typerror(state, argument, "string");
  return string_at_stack_index(state, argument);
}

void push_text(lua_State* state, std::string_view text) {
  spend(kStepsPerElement + text.size() / (2 * kCopiedBytesPerStep));
  lua_pushlstring(state, text.empty() ? "" : text.data(), text.size());
}

int push_raw_field(lua_State* state, int table, std::string_view name) {
  push_text(state, name);
  lua_rawget(state, table);
  return lua_type(state, -1);
}

void add_functions_to_top_table(lua_State* state, std::initializer_list<luaL_Reg> functions) {
  for (const luaL_Reg& function : functions) {
    lua_pushcfunction(state, function.func);
    lua_setfield(state, -2, function.name);
  }
}

void set_text_field(lua_State* state, const char* name, std::string_view text) {
  push_text(state, text);
  lua_setfield(state, -2, name);
}

namespace {
bool prints_as_integer(double number, int precision) {
  const int64_t whole = truncated(number);
  return precision >= 14 && whole != 0 && std::abs(number) < 1e14 && static_cast<double>(whole) == number;
}
}  // namespace

size_t write_digits(std::span<char> text, double number, int precision) {
  char* const limit = text.data() + text.size();
  const auto result = prints_as_integer(number, precision)
                          ? std::to_chars(text.data(), limit, truncated(number))
                          : std::to_chars(text.data(), limit, number, std::chars_format::general, precision);
  return static_cast<size_t>(result.ptr - text.data());
}

Digits::Digits(double number, int precision) : size_(write_digits(bytes_, number, precision)) {
  spend(prints_as_integer(number, precision) ? kStepsPerElement : kStepsPerNumber);
}

void raise_stack_top_as_error(lua_State* state) {
  lua_error(state);
  std::unreachable();
}

void raise_error_with_location(lua_State* state, std::string_view message) {
  lua_settop(state, 0);  // a full stack has no room for the message
  luaL_where(state, 1);
  push_text(state, message);
  lua_concat(state, 2);
  raise_stack_top_as_error(state);
}

void raise_bad_argument(lua_State* state, int argument, const std::string& message) {
  luaL_argerror(state, argument, message.c_str());
  std::unreachable();
}

}  // namespace cairn::server::lua
