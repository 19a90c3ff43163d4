#include <algorithm>
#include <climits>
#include <cmath>

#include "server/lua/json/json.h"
#include "server/lua/vm/read_only.h"

namespace cairn::server::lua {
namespace {
class JsonEncoder {
 public:
  JsonEncoder(lua_State* state, const JsonSettings& settings, Text& out)
      : state_(state), settings_(settings), out_(out) {}

  // Encodes the value at the top of the Lua stack. `depth` is its nesting depth.
  void write_value(int depth) {
    spend(kStepsPerElement);
    switch (lua_type(state_, -1)) {
      case LUA_TSTRING: return write_string(string_at_stack_index(state_, -1));
      case LUA_TNUMBER: return write_number(lua_tonumber(state_, -1));
      case LUA_TTABLE: return write_table(depth + 1);
      case LUA_TBOOLEAN: out_ += lua_toboolean(state_, -1) ? "true" : "false"; return;
      case LUA_TNIL:
      case LUA_TLIGHTUSERDATA: out_ += "null"; return;
      default: refuse(lua_type(state_, -1), "type not supported");
    }
  }

 private:
  [[noreturn]] void refuse(int type, const char* reason) {
    raise_error_with_location(state_, std::string("Cannot serialise ") + lua_typename(state_, type) + ": " + reason);
  }

  void write_string(std::string_view text) {
    constexpr std::string_view kEscaped = "\"\\/\b\t\n\f\r", kEscapes = "\"\\/btnfr", kHex = "0123456789abcdef";
    spend(text.size());
    out_ += '"';
    for (const char c : text) {
      const auto code = static_cast<unsigned char>(c);
      if (code >= ' ' && code != 127 && c != '"' && c != '\\' && c != '/') {
        out_ += c;
        continue;
      }
      spend(5);
      if (const size_t known = kEscaped.find(c); known != std::string_view::npos) {
        out_ += {'\\', kEscapes[known]};
      } else {
        out_ += {'\\', 'u', '0', '0', kHex[code >> 4], kHex[code & 15]};
      }
    }
    out_ += '"';
  }

  void write_number(double number) {
    if (std::isfinite(number) || settings_.encode_invalid_numbers == JsonSettings::kOn) {
      out_ += std::isnan(number) ? "nan" : Digits(number, settings_.precision).view();
    } else if (settings_.encode_invalid_numbers == JsonSettings::kNull) {
      out_ += "null";
    } else {
      refuse(LUA_TNUMBER, "must not be NaN or Inf");
    }
  }

  // Returns 0 if the table is to be encoded as an object, as an empty table is.
  int64_t array_length(int table) {
    int64_t highest = 0, count = 0;
    for (lua_pushnil(state_); lua_next(state_, table); lua_pop(state_, 1), ++count) {
      spend(2 * kStepsPerElement);
      const double key = lua_type(state_, -2) == LUA_TNUMBER ? lua_tonumber(state_, -2) : 0;
      if (key < 1 || key > INT_MAX || key != std::floor(key)) {
        lua_settop(state_, table);
        return 0;
      }
      highest = std::max(highest, static_cast<int64_t>(key));
    }
    if (settings_.sparse_ratio == 0 || highest <= count * settings_.sparse_ratio || highest <= settings_.sparse_safe) {
      return highest;
    }
    if (!settings_.sparse_as_object) refuse(LUA_TTABLE, "excessively sparse array");
    return 0;
  }

  void write_table(int depth) {
    if (depth > std::min(settings_.encode_depth_max, kNestingMax) || !lua_checkstack(state_, 4)) {
      raise_error_with_location(state_, "Cannot serialise, excessive nesting (" + std::to_string(depth) + ")");
    }
    spend_on_level(depth);
    const int table = lua_gettop(state_);
    unwrap_read_only_table(state_, table);
    const int64_t length = array_length(table);
    if (length == 0) return write_object(table, depth);
    for (int64_t i = 1; i <= length; ++i) {
      out_ += i == 1 ? '[' : ',';
      lua_rawgeti(state_, table, static_cast<int>(i));
      write_value(depth);
      lua_pop(state_, 1);
    }
    out_ += ']';
  }

  void write_object(int table, int depth) {
    out_ += '{';
    const size_t start = out_.size();
    for (lua_pushnil(state_); lua_next(state_, table); lua_pop(state_, 1)) {
      spend(2 * kStepsPerElement);
      if (out_.size() > start) out_ += ',';
      if (lua_type(state_, -2) == LUA_TSTRING) {
        write_string(string_at_stack_index(state_, -2));
      } else if (lua_type(state_, -2) == LUA_TNUMBER) {
        out_ += '"';
        write_number(lua_tonumber(state_, -2));
        out_ += '"';
      } else {
        refuse(lua_type(state_, -2), "table key must be a number or string");
      }
      out_ += ':';
      write_value(depth);
    }
    out_ += '}';
  }

  lua_State* state_;
  const JsonSettings& settings_;
  Text& out_;
};
}  // namespace

Text encode_json(lua_State* state, const JsonSettings& settings) {
  Text out;
  JsonEncoder(state, settings, out).write_value(0);
  return out;
}

}  // namespace cairn::server::lua
