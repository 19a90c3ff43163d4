// Streams of bits. The lowest bit of a byte comes first, and so does the lowest bit of a number.
#pragma once

#include <algorithm>
#include <array>
#include <bit>
#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>

namespace cairn::server::series {

constexpr uint64_t low_bits(uint64_t value, unsigned count) {
  return count >= 64 ? value : value & ((uint64_t{1} << count) - 1);
}
constexpr unsigned width_of(uint64_t value) { return static_cast<unsigned>(std::bit_width(value)); }
// Numbers near 0 become small, whatever their sign is: 0, -1, 1, -2 ...
constexpr uint64_t zigzag(uint64_t value) { return value << 1U ^ (0 - (value >> 63U)); }
constexpr uint64_t unzigzag(uint64_t value) { return value >> 1U ^ (0 - (value & 1U)); }

class BitWriter {
 public:
  // The writer continues in the `free_bits` unused bits of the last byte of `out`.
  explicit BitWriter(std::string& out, unsigned free_bits = 0) : out_(out) {
    if (free_bits == 0) return;
    used_ = 8 - free_bits;
    word_ = low_bits(static_cast<uint8_t>(out.back()), used_);
    out.pop_back();
  }

  // Requires: `value` has at most `count` bits, and that is at most 64.
  void put(uint64_t value, unsigned count) {
    word_ |= value << used_;
    if (used_ + count < 64) {
      used_ += count;
      return;
    }
    flush(sizeof word_);
    word_ = used_ == 0 ? 0 : value >> (64 - used_);
    used_ = used_ + count - 64;
  }
  void put_varint(uint64_t value) {
    for (; value >= 0x80; value >>= 7U) put(low_bits(value, 7) | 0x80U, 8);
    put(value, 8);
  }
  // Ends the stream, and returns the unused bits of its last byte.
  unsigned finish() {
    flush((used_ + 7) / 8);
    return (64 - used_) % 8;
  }

 private:
  void flush(size_t bytes) {
    const auto raw = std::bit_cast<std::array<char, sizeof word_>>(word_);
    out_.append(raw.data(), bytes);
  }

  std::string& out_;
  uint64_t word_ = 0;
  unsigned used_ = 0;
};

// Reads a stream of bits, and gives zeros past its end. ends_here() tells afterwards whether that has happened.
class BitReader {
 public:
  static constexpr unsigned kPeekBits = 57;

  explicit BitReader(std::string_view in) : in_(in) {}

  // Returns the next bits without taking them. At least the lowest kPeekBits are valid.
  uint64_t peek() const {
    const size_t byte = at_ / 8;
    uint64_t word = 0;
    if (byte + sizeof word <= in_.size()) [[likely]] {
      std::memcpy(&word, in_.data() + byte, sizeof word);
    } else if (byte < in_.size()) {
      std::memcpy(&word, in_.data() + byte, in_.size() - byte);
    }
    return word >> (at_ % 8);
  }
  void skip(unsigned count) { at_ += count; }
  // Requires: `count` is at most 64.
  uint64_t take(unsigned count) {
    if (count <= kPeekBits) [[likely]]
      return take_short(count);
    const uint64_t low = take_short(32);
    return low | take_short(count - 32) << 32U;
  }
  uint64_t take_varint() {
    uint64_t value = 0;
    for (unsigned shift = 0; shift < 64; shift += 7) {
      const uint64_t byte = take_short(8);
      value |= low_bits(byte, 7) << shift;
      if (byte < 0x80) return value;
    }
    fail();
    return 0;
  }
  void fail() { at_ = std::max(at_, in_.size() * 8 + 1); }
  bool ends_here() const { return (at_ + 7) / 8 == in_.size(); }

 private:
  uint64_t take_short(unsigned count) {
    const uint64_t value = peek() & ((uint64_t{1} << count) - 1);
    at_ += count;
    return value;
  }

  std::string_view in_;
  size_t at_ = 0;
};

}  // namespace cairn::server::series
