// Lua's `table` library. A table with 31 entries can have a length of 2^30, so every loop here charges steps as it
// runs.
#include <algorithm>
#include <bit>
#include <cmath>
#include <vector>

#include "server/lua/library/libraries.h"
#include "server/lua/vm/read_only.h"

namespace cairn::server::lua {
namespace {
int64_t table_argument_length(lua_State* state) {
  spend(kStepsPerCall + kStepsPerElement);
  luaL_checktype(state, 1, LUA_TTABLE);
  return static_cast<int>(lua_objlen(state, 1));
}

void copy_table_element(lua_State* state, int64_t from, int64_t to) {
  spend(kStepsPerElement);
  lua_rawgeti(state, 1, static_cast<int>(from));
  lua_rawseti(state, 1, static_cast<int>(to));
}

int table_insert(lua_State* state) {
  const int64_t end = table_argument_length(state) + 1;
  const int arguments = lua_gettop(state);
  if (arguments != 2 && arguments != 3) raise_error_with_location(state, "wrong number of arguments to 'insert'");
  const int64_t position = arguments == 3 ? luaL_checkint(state, 2) : end;
  raise_if_read_only(state, 1);
  for (int64_t i = end; i > position; --i) copy_table_element(state, i - 1, i);
  lua_rawseti(state, 1, static_cast<int>(position));
  return 0;
}

int table_remove(lua_State* state) {
  const int64_t last = table_argument_length(state);
  const int position = luaL_optint(state, 2, last);
  if (position < 1 || position > last) return 0;
  lua_rawgeti(state, 1, position);
  for (int64_t i = position; i < last; ++i) copy_table_element(state, i + 1, i);
  lua_pushnil(state);
  lua_rawseti(state, 1, static_cast<int>(last));
  return 1;
}

int table_concat(lua_State* state) {
  const std::string_view separator = lua_isnoneornil(state, 2) ? "" : string_argument_or_raise(state, 2);
  const int64_t length = table_argument_length(state);
  const int64_t first = luaL_optint(state, 3, 1), last = luaL_optint(state, 4, length);
  Text text;
  for (int64_t i = first; i <= last; ++i) {
    spend(kStepsPerElement);
    lua_rawgeti(state, 1, static_cast<int>(i));
    if (!lua_isstring(state, -1)) {
      luaL_error(state, "invalid value (%s) at index %d in table for 'concat'", luaL_typename(state, -1),
                 static_cast<int>(i));
    }
    if (lua_type(state, -1) == LUA_TNUMBER) {
      text.append(Digits(lua_tonumber(state, -1), 14).view());
    } else {
      text.append(string_at_stack_index(state, -1));
    }
    if (i < last) text.append(separator);
    lua_pop(state, 1);
  }
  push_text(state, text);
  return 1;
}

int table_maxn(lua_State* state) {
  table_argument_length(state);
  double highest = 0;
  for (lua_pushnil(state); lua_next(state, 1); lua_pop(state, 1)) {
    spend(2 * kStepsPerElement);
    if (lua_type(state, -2) == LUA_TNUMBER) highest = std::max(highest, lua_tonumber(state, -2));
  }
  lua_pushnumber(state, highest);
  return 1;
}

int compare_for_sort(lua_State* state) {
  if (lua_type(state, 1) == LUA_TSTRING) spend_on_copy(lua_objlen(state, 1));
  spend(kStepsPerCall);
  lua_pushboolean(state, lua_lessthan(state, 1, 2));
  return 1;
}

template <class T>
using SortedValues = std::vector<T, MeteredAllocator<T>>;

// False: some element is no number, or Lua's own algorithm would show in the result, as with NaN or with 0 beside -0.
bool try_sort_numbers(lua_State* state, int length) {
  SortedValues<double> numbers;
  for (int i = 1; i <= length; ++i) {
    spend(kStepsPerElement);
    lua_rawgeti(state, 1, i);
    const double number = lua_type(state, -1) == LUA_TNUMBER ? lua_tonumber(state, -1) : std::nan("");
    lua_pop(state, 1);
    if (std::isnan(number) || (number == 0 && std::signbit(number))) return false;
    numbers.push_back(number);
  }
  std::ranges::sort(numbers, [](double left, double right) {
    spend(2);
    return left < right;
  });
  for (int i = 0; const double number : numbers) {
    spend(kStepsPerElement);
    lua_pushnumber(state, number);
    lua_rawseti(state, 1, ++i);
  }
  return true;
}

// False: some element is no string. Lua compares by strcoll(), which is the order of bytes in the "C" locale.
bool try_sort_strings(lua_State* state, int length) {
  SortedValues<std::pair<std::string_view, int>> strings;
  for (int i = 1; i <= length; ++i) {
    spend(kStepsPerElement);
    lua_rawgeti(state, 1, i);
    const bool is_string = lua_type(state, -1) == LUA_TSTRING;
    if (is_string) strings.emplace_back(string_at_stack_index(state, -1), i);
    lua_pop(state, 1);
    if (!is_string) return false;
  }
  std::ranges::sort(strings, [](const auto& left, const auto& right) {
    spend(kStepsPerElement / 2 + std::min(left.first.size(), right.first.size()) / kCopiedBytesPerStep);
    return left.first < right.first;
  });
  lua_createtable(state, length, 0);
  for (int i = 0; const auto& [text, position] : strings) {
    spend(kStepsPerElement);
    lua_rawgeti(state, 1, position);
    lua_rawseti(state, -2, ++i);
  }
  for (int i = 1; i <= length; ++i) {
    spend(kStepsPerElement);
    lua_rawgeti(state, -1, i);
    lua_rawseti(state, 1, i);
  }
  return true;
}

// Lua's quicksort can be led to take quadratic time. With a function to call, it can be stopped at each comparison, but
// takes twice as long. So plain numbers and strings are sorted here. Equal ones cannot be told apart, and any algorithm
// gives the same result.
int sort_plain_values_or_meter_sort(lua_State* state) {
  const int elements = static_cast<int>(table_argument_length(state));
  const bool has_comparator = !lua_isnoneornil(state, 2);
  if (!has_comparator && (try_sort_numbers(state, elements) || try_sort_strings(state, elements))) return 1;
  const auto length = static_cast<uint64_t>(std::clamp(elements, 0, 1 << 22));
  spend(2 * kStepsPerElement * length * std::bit_width(length));
  if (has_comparator) return 0;
  lua_settop(state, 1);
  lua_pushcfunction(state, compare_for_sort);
  return 0;
}

int call_foreach_callback(lua_State* state) {
  spend(4 * kStepsPerCall);
  lua_pushvalue(state, lua_upvalueindex(1));
  lua_insert(state, 1);
  lua_call(state, 2, 1);
  return 1;
}

int wrap_foreach_callback_with_meter(lua_State* state) {
  unwrap_read_only_table(state, 1);
  if (!lua_isfunction(state, 2)) return 0;
  lua_settop(state, 2);
  lua_pushcclosure(state, call_foreach_callback, 1);
  return 0;
}
}  // namespace

void push_table_library(lua_State* state) {
  lua_newtable(state);
  add_metered_stock_functions(state, LUA_TABLIBNAME,
                              {{.name = "foreach", .prepare = wrap_foreach_callback_with_meter},
                               {.name = "foreachi", .prepare = wrap_foreach_callback_with_meter},
                               {.name = "getn"},
                               {.name = "setn"},
                               {.name = "sort", .prepare = sort_plain_values_or_meter_sort}});
  add_functions_to_top_table(
      state, {{"concat", table_concat}, {"insert", table_insert}, {"maxn", table_maxn}, {"remove", table_remove}});
}

}  // namespace cairn::server::lua
