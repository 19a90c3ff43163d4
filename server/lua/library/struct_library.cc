// struct.pack, unpack and size: binary records described by a format such as ">I2 c0".
#include <algorithm>
#include <bit>
#include <climits>
#include <optional>

#include "server/lua/library/libraries.h"
#include "server/lua/vm/characters.h"

namespace cairn::server::lua {
namespace {
constexpr size_t kIntegerBytesMax = 32;

struct Field {
  char option;
  size_t bytes;    // 0 for 's' and "c0", whose size depends on the data.
  size_t padding;  // The alignment bytes before the field.

  bool is_integer() const { return std::string_view("bBhHlLTiI").contains(option); }
  bool is_float() const { return option == 'f' || option == 'd'; }
  bool is_text() const { return option == 'c' || option == 's'; }
};

// Parses the format string, which is the first Lua argument.
class Format {
 public:
  explicit Format(lua_State* state) : state_(state), rest_(string_argument_or_raise(state, 1)) { spend(kStepsPerCall); }

  bool big_endian() const { return big_endian_; }

  // The next field, if `offset` bytes come before it.
  std::optional<Field> next(size_t offset) {
    if (rest_.empty() || rest_[0] == '\0') return std::nullopt;
    spend(2 * kStepsPerElement);
    const char option = rest_[0];
    rest_.remove_prefix(1);
    const size_t bytes = take_size(option);
    const size_t unit = bytes == 0 || option == 'c' ? 1 : std::min(bytes, alignment_);
    return Field{option, bytes, (unit - (offset & (unit - 1))) & (unit - 1)};
  }

  // Applies a format option that describes no field, such as the byte order.
  void apply(char option) {
    if (option == '<' || option == '>') {
      big_endian_ = option == '>';
    } else if (option == '!') {
      alignment_ = take_number(8);
      if (!std::has_single_bit(alignment_)) {
        raise_error_with_location(state_, "alignment " + std::to_string(alignment_) + " is not a power of 2");
      }
    } else if (option != ' ') {
      raise_bad_argument(state_, 1, std::string("invalid format option '") + option + "'");
    }
  }

 private:
  size_t take_number(size_t fallback) {
    if (rest_.empty() || !is_digit(rest_[0])) return fallback;
    size_t number = 0;
    for (; !rest_.empty() && is_digit(rest_[0]); rest_.remove_prefix(1)) {
      spend(1);
      number = number * 10 + static_cast<size_t>(rest_[0] - '0');
      if (number > INT_MAX) raise_error_with_location(state_, "integral size overflow");
    }
    return number;
  }

  size_t take_size(char option) {
    if (option == 'c') return take_number(1);
    if (option == 'i' || option == 'I') {
      const size_t bytes = take_number(4);
      if (bytes <= kIntegerBytesMax) return bytes;
      raise_error_with_location(state_, "integral size " + std::to_string(bytes) + " is larger than limit of 32");
    }
    constexpr std::string_view kOptions = "xbBhHflLTd";
    constexpr size_t kBytes[] = {1, 1, 1, 2, 2, 4, 8, 8, 8, 8};
    return kOptions.contains(option) ? kBytes[kOptions.find(option)] : 0;
  }

  lua_State* state_;
  std::string_view rest_;
  bool big_endian_ = false;
  size_t alignment_ = 1;
};

uint64_t number_to_field_bits(const Field& field, double number) {
  if (field.option == 'f') return std::bit_cast<uint32_t>(static_cast<float>(number));
  if (field.option == 'd') return std::bit_cast<uint64_t>(number);
  if (number >= 0x1p63) return number < 0x1p64 ? static_cast<uint64_t>(number) : 0;
  return static_cast<uint64_t>(truncated(number));
}

double field_bits_to_number(const Field& field, uint64_t bits) {
  if (field.option == 'f') return std::bit_cast<float>(static_cast<uint32_t>(bits));
  if (field.option == 'd') return std::bit_cast<double>(bits);
  if (is_upper(field.option)) return static_cast<double>(bits);
  const size_t unused_bits = field.bytes == 0 || field.bytes >= 8 ? 0 : 64 - 8 * field.bytes;
  return static_cast<double>(static_cast<int64_t>(bits << unused_bits) >> unused_bits);
}

int struct_pack(lua_State* state) {
  Format format(state);
  lua_pushnil(state);  // Redis calls a missing argument nil
  Text out;
  int argument = 2;
  while (const auto field = format.next(out.size())) {
    out.append(field->padding + (field->option == 'x'), '\0');
    if (field->is_integer() || field->is_float()) {
      uint64_t bits = number_to_field_bits(*field, luaL_checknumber(state, argument++));
      for (size_t i = 0; i < field->bytes; ++i, bits >>= 8) out += static_cast<char>(bits);
      if (format.big_endian()) std::reverse(out.end() - static_cast<ptrdiff_t>(field->bytes), out.end());
    } else if (field->is_text()) {
      const std::string_view text = string_argument_or_raise(state, argument++);
      if (text.size() < field->bytes) raise_bad_argument(state, argument, "string too short");
      out.append(field->bytes == 0 ? text : text.substr(0, field->bytes)).append(field->option == 's', '\0');
    } else if (field->option != 'x') {
      format.apply(field->option);
    }
  }
  push_text(state, out);
  return 1;
}

std::string_view checked_slice(lua_State* state, std::string_view data, size_t at, size_t bytes) {
  if (bytes > data.size() || at > data.size() - bytes) raise_bad_argument(state, 2, "data string too short");
  return data.substr(at, bytes);
}

uint64_t bytes_to_uint64(std::string_view bytes, bool big_endian) {
  uint64_t bits = 0;
  for (size_t i = 0; i < bytes.size(); ++i) {
    bits = bits << 8 | static_cast<unsigned char>(bytes[big_endian ? i : bytes.size() - 1 - i]);
  }
  return bits;
}

// Returns the values, and the position behind them.
int struct_unpack(lua_State* state) {
  Format format(state);
  const std::string_view data = string_argument_or_raise(state, 2);
  auto at = static_cast<size_t>(luaL_optinteger(state, 3, 1));
  if (at-- == 0) raise_bad_argument(state, 3, "offset must be 1 or greater");
  const int arguments = lua_gettop(state);
  while (const auto field = format.next(at)) {
    at += field->padding;
    std::string_view bytes = checked_slice(state, data, at, field->bytes);
    luaL_checkstack(state, 2, "too many results");
    if (field->is_integer() || field->is_float()) {
      lua_pushnumber(state, field_bits_to_number(*field, bytes_to_uint64(bytes, format.big_endian())));
    } else if (field->option == 's') {
      bytes = until_nul(data.substr(at));
      if (at + bytes.size() == data.size()) raise_error_with_location(state, "unfinished string in data");
      push_text(state, bytes);
      ++at;
    } else if (field->option == 'c') {
      if (field->bytes == 0) {  // the value before it is its length, and is not returned
        if (lua_gettop(state) == arguments || !lua_isnumber(state, -1)) {
          raise_error_with_location(state, "format 'c0' needs a previous size");
        }
        bytes = checked_slice(state, data, at, number_to_field_bits(*field, lua_tonumber(state, -1)));
        lua_pop(state, 1);
      }
      push_text(state, bytes);
    } else if (field->option != 'x') {
      format.apply(field->option);
    }
    at += bytes.size();
  }
  lua_pushinteger(state, static_cast<lua_Integer>(at + 1));
  return lua_gettop(state) - arguments;
}

int struct_size(lua_State* state) {
  Format format(state);
  size_t bytes = 0;
  while (const auto field = format.next(bytes)) {
    if (field->is_text() && field->bytes == 0) {
      raise_bad_argument(state, 1,
                         std::string("option '") + (field->option == 's' ? "s" : "c0") + "' has no fixed size");
    }
    if (!is_letter(field->option) && !is_digit(field->option)) format.apply(field->option);
    bytes += field->padding + field->bytes;
  }
  lua_pushinteger(state, static_cast<lua_Integer>(bytes));
  return 1;
}
}  // namespace

void push_struct_library(lua_State* state) {
  lua_newtable(state);
  add_functions_to_top_table(state, {{"pack", struct_pack}, {"size", struct_size}, {"unpack", struct_unpack}});
}

}  // namespace cairn::server::lua
