#include <algorithm>
#include <cmath>

#include "server/lua/library/replies.h"
#include "server/lua/vm/read_only.h"
#include "server/lua/vm/run_state.h"
#include "server/resp/double_text.h"

namespace cairn::server::lua {
namespace {
constexpr size_t kFramingBytesMax = 64;  // The most RESP framing that one value needs.

// Tables may hold the same value many times, so a reply can be far larger than the memory of the run.
void charge_reply_bytes(RespWriter& out, size_t bytes) {
  spend(kStepsPerElement + bytes / (kCopiedBytesPerStep / 2));
  if (!out.has_room(bytes + kFramingBytesMax)) throw_script_halt(Halt::kLongReply);
}

Text replace_newlines_with_spaces(std::string_view text) {
  spend(text.size());
  Text line(text);
  std::ranges::replace_if(
      line, [](char c) { return c == '\r' || c == '\n'; }, ' ');
  return line;
}

void write_line(RespWriter& out, std::string_view type, std::string_view text) {
  charge_reply_bytes(out, text.size());
  out.raw(type);
  out.raw(replace_newlines_with_spaces(text));
  out.raw("\r\n");
}

void write_error_line(RespWriter& out, std::string_view text) {
  spend(text.size());
  write_line(out, "-", text.substr(0, text.find_last_not_of("\r\n") + 1));
}

void write_bulk(RespWriter& out, std::string_view text) {
  charge_reply_bytes(out, text.size());
  out.bulk(text);
}

// Writes a number of a type that only RESP3 has.
void write_resp3_number_or_bulk(RespWriter& out, std::string_view type, std::string_view text) {
  out.proto() == 3 ? write_line(out, type, text) : write_bulk(out, replace_newlines_with_spaces(text));
}

bool write_verbatim(lua_State* state, int table, RespWriter& out) {
  if (push_raw_field(state, table, "format") != LUA_TSTRING) return false;
  if (push_raw_field(state, table, "string") != LUA_TSTRING) return false;
  const std::string_view text = string_at_stack_index(state, -1);
  charge_reply_bytes(out, text.size());
  out.verbatim(text);
  if (out.proto() != 3) return true;
  std::string format(until_nul(string_at_stack_index(state, -2).substr(0, 3)));
  format.resize(3, ' ');
  out.buffer().replace(out.size() - text.size() - std::string_view("txt:\r\n").size(), 3, format);
  return true;
}

void write_value(lua_State* state, RespWriter& out, int depth);

// Writes the keys, and optionally the values, of the table at the top of the Lua stack.
void write_table_as_map_or_set(lua_State* state, RespWriter& out, bool with_values, int depth) {
  const int table = lua_gettop(state);
  unwrap_read_only_table(state, table);
  size_t count = 0;
  for (lua_pushnil(state); lua_next(state, table); lua_pop(state, 1), ++count) spend(3 * kStepsPerElement);
  with_values ? out.map(count) : out.set(count);
  for (lua_pushnil(state); lua_next(state, table);) {
    lua_pushvalue(state, -2);
    write_value(state, out, depth + 1);
    with_values ? write_value(state, out, depth + 1) : lua_pop(state, 1);
  }
}

// Writes the table's array elements up to the first nil.
void write_table_as_array(lua_State* state, int table, RespWriter& out, int depth) {
  int count = 0;
  for (lua_rawgeti(state, table, 1); !lua_isnil(state, -1); lua_rawgeti(state, table, ++count + 1)) {
    spend(kStepsPerElement);
    lua_pop(state, 1);
  }
  out.array(static_cast<size_t>(count));
  for (int i = 1; i <= count; ++i) {
    lua_rawgeti(state, table, i);
    write_value(state, out, depth + 1);
  }
}

// Redis prints no sign in front of "nan".
void write_lua_double(RespWriter& out, double number) {
  spend(kStepsPerNumber);
  write_resp3_number_or_bulk(out, ",", std::isnan(number) ? "nan" : DoubleText(number).view());
}

void write_table(lua_State* state, int table, RespWriter& out, int depth) {
  const auto has = [&](std::string_view name, int type) {
    lua_settop(state, table);
    return push_raw_field(state, table, name) == type;
  };
  if (has("err", LUA_TSTRING)) return write_error_line(out, until_nul(string_at_stack_index(state, -1)));
  if (has("ok", LUA_TSTRING)) return write_line(out, "+", until_nul(string_at_stack_index(state, -1)));
  if (has("double", LUA_TNUMBER)) return write_lua_double(out, lua_tonumber(state, -1));
  if (has("big_number", LUA_TSTRING)) return write_resp3_number_or_bulk(out, "(", string_at_stack_index(state, -1));
  if (has("verbatim_string", LUA_TTABLE) && write_verbatim(state, table + 1, out)) return;
  if (has("map", LUA_TTABLE)) return write_table_as_map_or_set(state, out, true, depth);
  if (has("set", LUA_TTABLE)) return write_table_as_map_or_set(state, out, false, depth);
  lua_settop(state, table);
  write_table_as_array(state, table, out, depth);
}

void write_boolean(RespWriter& out, bool value) {
  if (run_state.proto == 2) return value ? out.integer(1) : out.null();
  out.proto() == 3 ? out.raw(value ? "#t\r\n" : "#f\r\n") : out.integer(value);
}

void write_value(lua_State* state, RespWriter& out, int depth) {
  const int index = lua_gettop(state);
  charge_reply_bytes(out, 0);
  if (depth >= kNestingMax || !lua_checkstack(state, 6)) {
    out.error("ERR reached lua stack limit");
  } else {
    switch (lua_type(state, index)) {
      case LUA_TSTRING: write_bulk(out, string_at_stack_index(state, index)); break;
      case LUA_TNUMBER: out.integer(truncated(lua_tonumber(state, index))); break;
      case LUA_TBOOLEAN: write_boolean(out, lua_toboolean(state, index)); break;
      case LUA_TTABLE: write_table(state, index, out, depth); break;
      default: out.null();
    }
  }
  lua_settop(state, index - 1);
}
}  // namespace

void write_script_result_as_resp(lua_State* state, RespWriter& out) { write_value(state, out, 0); }

void write_script_error_reply(lua_State* state, std::string_view script_name, RespWriter& out) {
  const int error = lua_gettop(state);
  if (!lua_istable(state, error)) {  // the handler had no stack left
    return write_error_line(out, Text("ERR Error running script ").append(script_name) + ", error in error handling");
  }
  const auto field = [&](std::string_view name) {
    push_raw_field(state, error, name);
    return until_nul(string_at_stack_index(state, -1));
  };
  Text line(field("err"));
  if (const std::string_view number = field("line"); !number.empty()) {
    line.append(" script: ").append(script_name).append(", on ").append(field("source"));
    line.append(":").append(number).append(".");
  }
  write_error_line(out, line);
}

}  // namespace cairn::server::lua
