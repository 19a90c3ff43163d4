// The interface of LuaBitOp: operations on 32 bits, with signed results.
#include <algorithm>
#include <bit>
#include <functional>

#include "server/lua/library/libraries.h"

namespace cairn::server::lua {
namespace {
// Adding this constant rounds to the nearest integer and leaves that in the low bits of the double.
uint32_t argument_as_uint32(lua_State* state, int argument) {
  spend(kStepsPerElement);
  return static_cast<uint32_t>(std::bit_cast<uint64_t>(luaL_checknumber(state, argument) + 0x1.8p52));
}

int push_int32_result(lua_State* state, uint32_t bits) {
  lua_pushnumber(state, static_cast<int32_t>(bits));
  return 1;
}

template <class Operation>
int reduce_arguments_bitwise(lua_State* state) {
  uint32_t bits = argument_as_uint32(state, 1);
  for (int i = lua_gettop(state); i > 1; --i) bits = Operation()(bits, argument_as_uint32(state, i));
  return push_int32_result(state, bits);
}

template <auto kShift>
int shift_bits(lua_State* state) {
  const uint32_t bits = argument_as_uint32(state, 1);
  return push_int32_result(state, kShift(bits, static_cast<int>(argument_as_uint32(state, 2) & 31)));
}
uint32_t shifted_left(uint32_t bits, int by) { return bits << by; }
uint32_t shifted_right(uint32_t bits, int by) { return bits >> by; }
uint32_t shifted_right_arithmetic(uint32_t bits, int by) {
  return static_cast<uint32_t>(static_cast<int32_t>(bits) >> by);
}
uint32_t rotated_left(uint32_t bits, int by) { return std::rotl(bits, by); }
uint32_t rotated_right(uint32_t bits, int by) { return std::rotr(bits, by); }

int bit_tobit(lua_State* state) { return push_int32_result(state, argument_as_uint32(state, 1)); }
int bit_bnot(lua_State* state) { return push_int32_result(state, ~argument_as_uint32(state, 1)); }
int bit_bswap(lua_State* state) { return push_int32_result(state, std::byteswap(argument_as_uint32(state, 1))); }

// A negative width asks for capitals.
int bit_tohex(lua_State* state) {
  uint32_t bits = argument_as_uint32(state, 1);
  const int64_t width = lua_isnone(state, 2) ? 8 : static_cast<int32_t>(argument_as_uint32(state, 2));
  const char* digits = width < 0 ? "0123456789ABCDEF" : "0123456789abcdef";
  std::string hex(static_cast<size_t>(std::min<int64_t>(std::abs(width), 8)), '0');
  for (size_t i = hex.size(); i-- > 0; bits >>= 4) hex[i] = digits[bits & 15];
  push_text(state, hex);
  return 1;
}
}  // namespace

void push_bit_library(lua_State* state) {
  lua_newtable(state);
  add_functions_to_top_table(state, {{"arshift", shift_bits<shifted_right_arithmetic>},
                                     {"band", reduce_arguments_bitwise<std::bit_and<>>},
                                     {"bnot", bit_bnot},
                                     {"bor", reduce_arguments_bitwise<std::bit_or<>>},
                                     {"bswap", bit_bswap},
                                     {"bxor", reduce_arguments_bitwise<std::bit_xor<>>},
                                     {"lshift", shift_bits<shifted_left>},
                                     {"rol", shift_bits<rotated_left>},
                                     {"ror", shift_bits<rotated_right>},
                                     {"rshift", shift_bits<shifted_right>},
                                     {"tobit", bit_tobit},
                                     {"tohex", bit_tohex}});
}

}  // namespace cairn::server::lua
