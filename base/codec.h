// Little-endian and big-endian fixed integers, LEB128 varints, length-prefixed bytes.
#pragma once

#include <algorithm>
#include <bit>
#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>

#include "base/append.h"
#include "base/types.h"

namespace cairn {

static_assert(std::endian::native == std::endian::little, "Cairn is built for little-endian machines");

template <class T>
[[gnu::always_inline]] inline void put_fixed(std::string& out, T value) {  // little endian
  write_fixed(extend(out, sizeof(T)), value);
}
[[gnu::always_inline]] inline void put_u8(std::string& out, uint8_t value) { put_fixed(out, value); }
inline void put_u16(std::string& out, uint16_t value) { put_fixed(out, value); }
inline void put_u32(std::string& out, uint32_t value) { put_fixed(out, value); }
[[gnu::always_inline]] inline void put_u64(std::string& out, uint64_t value) { put_fixed(out, value); }

template <class T>
inline T get_fixed(const char* in) {
  T value;
  std::memcpy(&value, in, sizeof(T));
  return value;
}

inline void put_big_u16(std::string& out, uint16_t value) { put_fixed(out, __builtin_bswap16(value)); }
inline void put_big_u32(std::string& out, uint32_t value) { put_fixed(out, __builtin_bswap32(value)); }
inline void put_big_u64(std::string& out, uint64_t value) { put_fixed(out, __builtin_bswap64(value)); }
inline uint16_t get_big_u16(const char* in) { return __builtin_bswap16(get_fixed<uint16_t>(in)); }
inline uint32_t get_big_u32(const char* in) { return __builtin_bswap32(get_fixed<uint32_t>(in)); }
inline uint64_t get_big_u64(const char* in) { return __builtin_bswap64(get_fixed<uint64_t>(in)); }

inline void put_varint(std::string& out, uint64_t value) { write_varint(extend(out, varint_bytes(value)), value); }
inline void put_bytes(std::string& out, std::string_view bytes) {
  put_varint(out, bytes.size());
  put_raw(out, bytes);
}

// Reads foreign bytes. After the first short or malformed read every later one fails too and returns zeroes or empty
// views; check ok() once at the end. Views point into the input.
class Decoder {
 public:
  explicit Decoder(std::string_view in) : in_(in) {}

  bool ok() const { return ok_; }
  bool at_end() const { return in_.empty(); }
  size_t remaining() const { return in_.size(); }
  std::string_view rest() const { return in_; }
  void fail() {
    ok_ = false;
    in_ = {};
  }

  template <class T>
  [[gnu::always_inline]] T fixed() {
    if (in_.size() < sizeof(T)) {
      fail();
      return T{};
    }
    T value = get_fixed<T>(in_.data());
    skip(sizeof(T));
    return value;
  }
  [[gnu::always_inline]] uint8_t u8() { return fixed<uint8_t>(); }
  uint16_t u16() { return fixed<uint16_t>(); }
  uint32_t u32() { return fixed<uint32_t>(); }
  uint64_t u64() { return fixed<uint64_t>(); }
  [[gnu::always_inline]] uint64_t varint() {
    return !in_.empty() && static_cast<uint8_t>(in_.front()) < 0x80 ? u8() : long_varint();
  }
  template <class Tag>
  Number<Tag> number() {  // a strong id as varint
    return {varint()};
  }
  [[gnu::always_inline]] std::string_view raw(size_t length) {
    if (length > in_.size()) {
      fail();
      return {};
    }
    const std::string_view bytes(in_.data(), length);
    skip(length);
    return bytes;
  }
  [[gnu::always_inline]] std::string_view bytes() {
    const uint64_t length = varint();
    return raw(length > in_.size() ? in_.size() + 1 : static_cast<size_t>(length));
  }

 private:
  // Requires: so many bytes remain.
  [[gnu::always_inline]] void skip(size_t bytes) { in_ = {in_.data() + bytes, in_.size() - bytes}; }
  [[gnu::noinline]] uint64_t long_varint() {
    if (in_.size() >= sizeof(uint64_t)) {  // A number of up to eight bytes is read without a loop.
      auto word = get_fixed<uint64_t>(in_.data());
      if (const uint64_t last_bytes = ~word & 0x8080808080808080U; last_bytes != 0) {
        skip(static_cast<size_t>(std::countr_zero(last_bytes)) / 8 + 1);
        word &= last_bytes ^ (last_bytes - 1);
        word = (word & 0x007F007F007F007FU) | (word & 0x7F007F007F007F00U) >> 1U;
        word = (word & 0x00003FFF00003FFFU) | (word & 0x3FFF00003FFF0000U) >> 2U;
        return (word & 0x000000000FFFFFFFU) | (word & 0x0FFFFFFF00000000U) >> 4U;
      }
    }
    uint64_t value = 0;
    const size_t most = std::min(in_.size(), kVarintBytesMax);
    for (size_t i = 0; i < most; ++i) {
      const auto byte = static_cast<uint8_t>(in_.data()[i]);
      value |= static_cast<uint64_t>(byte & 0x7F) << (7 * i);
      if (byte >= 0x80) continue;
      if (i + 1 == kVarintBytesMax && byte > 1) break;
      skip(i + 1);
      return value;
    }
    fail();
    return 0;
  }

  std::string_view in_;
  bool ok_ = true;
};

// The value of a hexadecimal digit; -1: it is none.
inline int hex_digit(char c) {
  if (c >= '0' && c <= '9') return c - '0';
  if (c >= 'a' && c <= 'f') return c - 'a' + 10;
  if (c >= 'A' && c <= 'F') return c - 'A' + 10;
  return -1;
}

}  // namespace cairn
