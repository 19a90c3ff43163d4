// MessagePack as the library cmsgpack of Redis reads and writes it: without the types bin and ext.
#include <algorithm>
#include <bit>
#include <cmath>

#include "server/lua/library/libraries.h"
#include "server/lua/vm/read_only.h"

namespace cairn::server::lua {
namespace {
constexpr int kPackedDepthMax = 16;  // deeper tables become nil, which also ends cycles

// The first byte of an encoded value. For types with several widths, only the narrowest is listed.
enum Tag : uint8_t {
  kFixMapTag = 0x80,
  kFixArrayTag = 0x90,
  kFixStringTag = 0xA0,
  kNilTag = 0xC0,
  kFalseTag = 0xC2,
  kTrueTag = 0xC3,
  kFloatTag = 0xCA,
  kDoubleTag = 0xCB,
  kUnsigned8Tag = 0xCC,
  kSigned8Tag = 0xD0,
  kString8Tag = 0xD9,
  kArray16Tag = 0xDC,
  kMap16Tag = 0xDE,
  kNegativeTag = 0xE0,
};

void put_tag_and_big_endian_value(Text& out, uint64_t tag, uint64_t value = 0, int bytes = 0) {
  out += static_cast<char>(tag);
  while (bytes-- > 0) out += static_cast<char>(value >> 8 * bytes);
}

// Writes `value` in the narrowest width of its type that can hold `bits`.
void put_in_narrowest_width(Text& out, uint64_t tag, int bytes, uint64_t value, uint64_t bits) {
  for (; 8 * static_cast<uint64_t>(bytes) < bits; bytes *= 2) ++tag;
  put_tag_and_big_endian_value(out, tag, value, bytes);
}

void pack_number(Text& out, double number) {
  const int64_t whole = truncated(number);
  const auto bits = static_cast<uint64_t>(whole);
  if (static_cast<double>(whole) == number) {
    if (whole >= -32 && whole < 128) return put_tag_and_big_endian_value(out, bits);
    if (whole >= 0) return put_in_narrowest_width(out, kUnsigned8Tag, 1, bits, std::bit_width(bits));
    return put_in_narrowest_width(out, kSigned8Tag, 1, bits, std::bit_width(~bits) + 1);
  }
  const auto narrow = static_cast<float>(number);
  if (narrow == number) return put_tag_and_big_endian_value(out, kFloatTag, std::bit_cast<uint32_t>(narrow), 4);
  put_tag_and_big_endian_value(out, kDoubleTag, std::bit_cast<uint64_t>(number), 8);
}

void pack_value(lua_State* state, Text& out, int depth);

void pack_table(lua_State* state, Text& out, int depth) {
  luaL_checkstack(state, 4, "in function mp_encode_lua_table");
  const int table = lua_gettop(state);
  unwrap_read_only_table(state, table);
  uint64_t count = 0;
  double highest = 0;
  bool only_indexes = true;
  for (lua_pushnil(state); lua_next(state, table); lua_pop(state, 1), ++count) {
    spend(2 * kStepsPerElement);
    const double key = lua_type(state, -2) == LUA_TNUMBER ? lua_tonumber(state, -2) : 0;
    only_indexes = only_indexes && key >= 1 && key == std::floor(key);
    highest = std::max(highest, key);
  }
  const bool is_array = only_indexes && highest == static_cast<double>(count);
  if (count < 16) {
    put_tag_and_big_endian_value(out, (is_array ? kFixArrayTag : kFixMapTag) | count);
  } else {
    put_in_narrowest_width(out, is_array ? kArray16Tag : kMap16Tag, 2, count, std::bit_width(count));
  }
  if (is_array) {
    for (uint64_t i = 1; i <= count; ++i) {
      lua_rawgeti(state, table, static_cast<int>(i));
      pack_value(state, out, depth + 1);
    }
    return;
  }
  for (lua_pushnil(state); lua_next(state, table);) {
    lua_pushvalue(state, -2);
    pack_value(state, out, depth + 1);
    pack_value(state, out, depth + 1);
  }
}

void pack_string(Text& out, std::string_view text) {
  if (text.size() < 32) {
    put_tag_and_big_endian_value(out, kFixStringTag | text.size());
  } else {
    put_in_narrowest_width(out, kString8Tag, 1, text.size(), std::bit_width(text.size()));
  }
  out += text;
}

// Encodes the value at the top of the Lua stack, and pops it.
void pack_value(lua_State* state, Text& out, int depth) {
  spend(kStepsPerElement);
  switch (lua_type(state, -1)) {
    case LUA_TSTRING: pack_string(out, string_at_stack_index(state, -1)); break;
    case LUA_TNUMBER: pack_number(out, lua_tonumber(state, -1)); break;
    case LUA_TBOOLEAN: put_tag_and_big_endian_value(out, lua_toboolean(state, -1) ? kTrueTag : kFalseTag); break;
    case LUA_TTABLE:
      depth < kPackedDepthMax ? pack_table(state, out, depth) : put_tag_and_big_endian_value(out, kNilTag);
      break;
    default: put_tag_and_big_endian_value(out, kNilTag);
  }
  lua_pop(state, 1);
}

int msgpack_pack(lua_State* state) {
  spend(kStepsPerCall);
  const int arguments = lua_gettop(state);
  if (arguments == 0) raise_bad_argument(state, 0, "MessagePack pack needs input.");
  Text out;
  for (int i = 1; i <= arguments; ++i) {
    lua_pushvalue(state, i);
    pack_value(state, out, 0);
  }
  push_text(state, out);
  return 1;
}

class Unpacker {
 public:
  Unpacker(lua_State* state, std::string_view bytes) : state_(state), rest_(bytes) {}

  size_t bytes_left() const { return rest_.size(); }

  void push_value(int depth) {
    spend(kStepsPerElement);
    const uint64_t tag = take_unsigned(1);
    if (depth > kNestingMax || !lua_checkstack(state_, 3)) {
      raise_error_with_location(
          state_, "stack overflow (too many return values at once; use unpack_one or unpack_limit instead.)");
    }
    const auto is_among = [tag](Tag first, uint64_t count) { return tag - first < count; };
    if (tag < kFixMapTag || tag >= kNegativeTag) return lua_pushnumber(state_, static_cast<int8_t>(tag));
    if (is_among(kFixMapTag, 16)) return push_table(tag - kFixMapTag, true, depth);
    if (is_among(kFixArrayTag, 16)) return push_table(tag - kFixArrayTag, false, depth);
    if (is_among(kFixStringTag, 32)) return push_text(state_, take(tag - kFixStringTag));
    if (is_among(kMap16Tag, 2)) return push_table(take_unsigned(2u << (tag - kMap16Tag)), true, depth);
    if (is_among(kArray16Tag, 2)) return push_table(take_unsigned(2u << (tag - kArray16Tag)), false, depth);
    if (is_among(kString8Tag, 3)) return push_text(state_, take(take_unsigned(1u << (tag - kString8Tag))));
    // As in Redis, the upper half of uint64 turns negative.
    if (is_among(kUnsigned8Tag, 4)) {
      return lua_pushinteger(state_, static_cast<int64_t>(take_unsigned(1u << (tag - kUnsigned8Tag))));
    }
    if (is_among(kSigned8Tag, 4)) return lua_pushinteger(state_, take_signed(1u << (tag - kSigned8Tag)));
    switch (tag) {
      case kNilTag: return lua_pushnil(state_);
      case kFalseTag:
      case kTrueTag: return lua_pushboolean(state_, tag == kTrueTag);
      case kFloatTag: return lua_pushnumber(state_, std::bit_cast<float>(static_cast<uint32_t>(take_unsigned(4))));
      case kDoubleTag: return lua_pushnumber(state_, std::bit_cast<double>(take_unsigned(8)));
      default: raise_error_with_location(state_, "Bad data format in input.");
    }
  }

 private:
  std::string_view take(uint64_t bytes) {
    if (bytes > rest_.size()) raise_error_with_location(state_, "Missing bytes in input.");
    const std::string_view taken = rest_.substr(0, bytes);
    rest_.remove_prefix(bytes);
    return taken;
  }

  uint64_t take_unsigned(unsigned bytes) {
    uint64_t value = 0;
    for (const char byte : take(bytes)) value = value << 8 | static_cast<unsigned char>(byte);
    return value;
  }

  int64_t take_signed(unsigned bytes) {
    const unsigned unused_bits = 64 - 8 * bytes;
    return static_cast<int64_t>(take_unsigned(bytes) << unused_bits) >> unused_bits;
  }

  // `count` is untrusted, so the table is not preallocated.
  void push_table(uint64_t count, bool keyed, int depth) {
    spend_on_level(depth);
    lua_newtable(state_);
    for (uint64_t i = 1; i <= count; ++i) {
      keyed ? push_value(depth + 1) : lua_pushinteger(state_, static_cast<lua_Integer>(i));
      push_value(depth + 1);
      spend(kStepsPerElement);
      lua_rawset(state_, -3);
    }
  }

  lua_State* state_;
  std::string_view rest_;
};

// Without a limit and an offset it returns all values. Otherwise the next offset comes first, or -1 at the end.
int unpack_msgpack_values(lua_State* state, std::string_view bytes, int limit, int offset) {
  spend(kStepsPerCall);
  const auto length = static_cast<int>(bytes.size());
  if (offset < 0 || limit < 0) {
    luaL_error(state, "Invalid request to unpack with offset of %d and limit of %d.", offset, length);
  }
  if (offset > length) luaL_error(state, "Start offset %d greater than input length %d.", offset, length);
  const bool all = limit == 0 && offset == 0;
  Unpacker unpacker(state, bytes.substr(static_cast<size_t>(offset)));
  lua_settop(state, 1);
  int count = 0;
  for (; unpacker.bytes_left() > 0 && (all || count < limit); ++count) unpacker.push_value(0);
  if (all) return count;
  lua_pushinteger(state, unpacker.bytes_left() == 0 ? -1 : length - static_cast<int>(unpacker.bytes_left()));
  lua_replace(state, 1);
  return count + 1;
}

int msgpack_unpack(lua_State* state) { return unpack_msgpack_values(state, string_argument_or_raise(state, 1), 0, 0); }

int msgpack_unpack_one(lua_State* state) {
  const int offset = luaL_optint(state, 2, 0);
  return unpack_msgpack_values(state, string_argument_or_raise(state, 1), 1, offset);
}

int msgpack_unpack_limit(lua_State* state) {
  const int limit = luaL_checkint(state, 2), offset = luaL_optint(state, 3, 0);
  return unpack_msgpack_values(state, string_argument_or_raise(state, 1), limit, offset);
}
}  // namespace

void push_msgpack_library(lua_State* state) {
  lua_newtable(state);
  add_functions_to_top_table(state, {{"pack", msgpack_pack},
                                     {"unpack", msgpack_unpack},
                                     {"unpack_limit", msgpack_unpack_limit},
                                     {"unpack_one", msgpack_unpack_one}});
  set_text_field(state, "_NAME", "cmsgpack");
  set_text_field(state, "_VERSION", "lua-cmsgpack 0.4.0");
}

}  // namespace cairn::server::lua
