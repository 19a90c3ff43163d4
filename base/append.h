// Inline functions that append to a string. Commands mostly append a few bytes, and calling std::string::append or
// memcpy would cost more than the copy itself.
#pragma once

#include <bit>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>

namespace cairn {

// Requires: `size` is at most the capacity. New bytes have no value yet.
[[gnu::always_inline, gnu::flatten]] inline void set_size(std::string& out, size_t size) {
  if (size > out.capacity()) __builtin_unreachable();
  out.resize_and_overwrite(size, [size](char* /*bytes*/, size_t /*room*/) { return size; });
}

[[gnu::noinline, gnu::flatten]] inline void make_room(std::string& out, size_t bytes) {
  out.reserve(out.size() + bytes);
}

inline bool has_spare(const std::string& out, size_t bytes) { return bytes <= out.capacity() - out.size(); }

// Appends `bytes` uninitialized bytes and returns a pointer to them. This may invalidate views into the string.
[[gnu::always_inline]] inline char* extend(std::string& out, size_t bytes) {
  const size_t size = out.size();
  if (!has_spare(out, bytes)) [[unlikely]]
    make_room(out, bytes);
  set_size(out, size + bytes);
  return out.data() + size;
}

// The write_* functions write to `out`, which must be large enough, and return the position after the written bytes.
template <class T>
inline char* write_fixed(char* out, T value) {  // little endian
  std::memcpy(out, &value, sizeof value);
  return out + sizeof value;
}

inline char* write_any(char* out, std::string_view bytes) {
  const char* const in = bytes.data();
  const size_t size = bytes.size();
  const auto both_ends = [&]<size_t kWidth>() {
    std::memcpy(out, in, kWidth);
    std::memcpy(out + size - kWidth, in + size - kWidth, kWidth);
  };
  if (size > 32) {
    std::memcpy(out, in, size);
  } else if (size >= 16) {
    both_ends.operator()<16>();
  } else if (size >= 8) {
    both_ends.operator()<8>();
  } else if (size >= 4) {
    both_ends.operator()<4>();
  } else if (size > 0) {
    both_ends.operator()<1>();
    out[size / 2] = in[size / 2];
  }
  return out + size;
}

[[gnu::always_inline]] inline char* write_raw(char* out, std::string_view bytes) {
  const size_t size = bytes.size();
  if (__builtin_constant_p(size) == 0 || size == 0) return write_any(out, bytes);
  return static_cast<char*>(std::memcpy(out, bytes.data(), size)) + size;
}

inline constexpr size_t kVarintBytesMax = 10;
inline size_t varint_bytes(uint64_t value) { return value < 0x80 ? 1 : (std::bit_width(value) + 6) / 7; }
inline char* write_varint(char* out, uint64_t value) {
  for (; value >= 0x80; value >>= 7U) *out++ = static_cast<char>(value | 0x80U);
  *out = static_cast<char>(value);
  return out + 1;
}

// Writes the length as a varint, followed by the bytes.
[[gnu::always_inline]] inline char* write_bytes(char* out, std::string_view bytes) {
  return write_raw(write_varint(out, bytes.size()), bytes);
}
inline size_t written_bytes(std::string_view bytes) { return varint_bytes(bytes.size()) + bytes.size(); }

// As std::string::append.
inline void put_raw(std::string& out, std::string_view bytes) {
  if (has_spare(out, bytes.size())) {
    write_raw(extend(out, bytes.size()), bytes);
  } else {
    out.append(bytes);
  }
}

}  // namespace cairn
