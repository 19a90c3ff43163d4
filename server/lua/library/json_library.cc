#include <climits>
#include <new>

#include "server/lua/json/json.h"
#include "server/lua/library/libraries.h"

namespace cairn::server::lua {
namespace {
// An instance made by cjson.new() has its settings in an upvalue. The global `cjson` uses those of the current run.
JsonSettings& json_settings(lua_State* state) {
  spend(2 * kStepsPerCall);
  void* own = lua_touserdata(state, lua_upvalueindex(1));
  return own ? *static_cast<JsonSettings*>(own) : run_state.json;
}

int json_encode(lua_State* state) {
  if (lua_gettop(state) != 1) raise_bad_argument(state, 1, "expected 1 argument");
  push_text(state, encode_json(state, json_settings(state)));
  return 1;
}

int json_decode(lua_State* state) {
  if (lua_gettop(state) != 1) raise_bad_argument(state, 1, "expected 1 argument");
  decode_json(state, json_settings(state), string_argument_or_raise(state, 1));
  return 1;
}

JsonSettings& check_arity_and_get_settings(lua_State* state, int arguments) {
  if (lua_gettop(state) > arguments) raise_bad_argument(state, arguments + 1, "found too many arguments");
  lua_settop(state, arguments);
  return json_settings(state);
}

// These two set a setting unless the argument is nil, and push its value.
void update_and_push_integer_setting(lua_State* state, int argument, int& setting, int low, int high) {
  if (!lua_isnil(state, argument)) {
    const int value = luaL_checkint(state, argument);
    if (value < low || value > high) {
      raise_bad_argument(state, 1, "expected integer between " + std::to_string(low) + " and " + std::to_string(high));
    }
    setting = value;
  }
  lua_pushinteger(state, setting);
}

void update_and_push_boolean_setting(lua_State* state, int& setting, bool may_be_null = false) {
  const char* const names[] = {"off", "on", may_be_null ? "null" : nullptr, nullptr};
  if (lua_isboolean(state, 1)) {
    setting = lua_toboolean(state, 1);
  } else if (!lua_isnil(state, 1)) {
    setting = luaL_checkoption(state, 1, nullptr, names);
  }
  setting == JsonSettings::kNull ? push_text(state, "null") : lua_pushboolean(state, setting);
}

template <int JsonSettings::*kSetting, int kHigh>
int get_or_set_integer_setting(lua_State* state) {
  update_and_push_integer_setting(state, 1, check_arity_and_get_settings(state, 1).*kSetting, 1, kHigh);
  return 1;
}

template <int JsonSettings::*kSetting, bool kMayBeNull = false>
int get_or_set_boolean_setting(lua_State* state) {
  update_and_push_boolean_setting(state, check_arity_and_get_settings(state, 1).*kSetting, kMayBeNull);
  return 1;
}

int get_or_set_sparse_array_settings(lua_State* state) {
  JsonSettings& settings = check_arity_and_get_settings(state, 3);
  update_and_push_boolean_setting(state, settings.sparse_as_object);
  update_and_push_integer_setting(state, 2, settings.sparse_ratio, 0, INT_MAX);
  update_and_push_integer_setting(state, 3, settings.sparse_safe, 0, INT_MAX);
  return 3;
}

int json_new(lua_State* state);

// Replaces the settings at the top, or nil, by a library that uses them.
void make_json_library(lua_State* state) {
  constexpr luaL_Reg kFunctions[] = {
      {"decode", json_decode},
      {"decode_invalid_numbers", get_or_set_boolean_setting<&JsonSettings::decode_invalid_numbers>},
      {"decode_max_depth", get_or_set_integer_setting<&JsonSettings::decode_depth_max, INT_MAX>},
      {"encode", json_encode},
      {"encode_invalid_numbers", get_or_set_boolean_setting<&JsonSettings::encode_invalid_numbers, true>},
      {"encode_keep_buffer", get_or_set_boolean_setting<&JsonSettings::keep_buffer>},
      {"encode_max_depth", get_or_set_integer_setting<&JsonSettings::encode_depth_max, INT_MAX>},
      {"encode_number_precision", get_or_set_integer_setting<&JsonSettings::precision, 14>},
      {"encode_sparse_array", get_or_set_sparse_array_settings},
      {"new", json_new}};
  lua_newtable(state);
  for (const luaL_Reg& function : kFunctions) {
    lua_pushvalue(state, -2);
    lua_pushcclosure(state, function.func, 1);
    lua_setfield(state, -2, function.name);
  }
  lua_pushlightuserdata(state, nullptr);
  lua_setfield(state, -2, "null");
  set_text_field(state, "_NAME", "cjson");
  set_text_field(state, "_VERSION", "2.1.0");
  lua_remove(state, -2);
}

int json_new(lua_State* state) {
  spend(300);
  new (lua_newuserdata(state, sizeof(JsonSettings))) JsonSettings();
  make_json_library(state);
  return 1;
}
}  // namespace

void push_json_library(lua_State* state) {
  lua_pushnil(state);
  make_json_library(state);
}

}  // namespace cairn::server::lua
