#include "server/commands/series/codec/gorilla.h"

#include <algorithm>
#include <array>

#include "server/commands/series/codec/bits.h"

namespace cairn::server::series {
namespace {

// The widths of a delta-of-delta timestamp. Width i has a prefix of i one bits, followed by a zero bit unless i is 4.
constexpr std::array<unsigned, 5> kChangeBits{0, 7, 9, 12, 32};
constexpr unsigned kLongestPrefix = kChangeBits.size() - 1;
constexpr uint64_t kEscape = 0xffff'ffff;  // 64 bits follow
constexpr unsigned kLeadingBits = 5, kWidthBits = 6;
constexpr unsigned kLeadingMax = (1U << kLeadingBits) - 1;

void put_delta_of_delta(BitWriter& out, uint64_t change) {
  const uint64_t code = zigzag(change);
  for (unsigned ones = 0; ones < kLongestPrefix; ++ones) {
    if (width_of(code) <= kChangeBits[ones])
      return out.put(code << (ones + 1) | low_bits(kEscape, ones), ones + 1 + kChangeBits[ones]);
  }
  out.put(low_bits(kEscape, kLongestPrefix), kLongestPrefix);
  out.put(std::min(code, kEscape), kChangeBits.back());
  if (code >= kEscape) out.put(code, 64);
}

uint64_t take_delta_of_delta(BitReader& in) {
  const unsigned ones = std::min(static_cast<unsigned>(std::countr_one(in.peek())), kLongestPrefix);
  in.skip(std::min(ones + 1, kLongestPrefix));
  if (ones == 0) return 0;
  const uint64_t code = in.take(kChangeBits[ones]);
  return unzigzag(code == kEscape ? in.take(64) : code);
}

}  // namespace

void GorillaEncoder::append(std::string& tail, Sample sample) {
  BitWriter out(tail, free_bits_);
  encode_sample(out, sample);
  free_bits_ = static_cast<uint8_t>(out.finish());
}

void GorillaEncoder::encode_sample(BitWriter& out, Sample sample) {
  const uint64_t step = sample.ms - last_ms_;
  count_ < 2 ? out.put_varint(step) : put_delta_of_delta(out, step - last_step_);
  count_ == 0 ? out.put(sample.bits(), 64) : put_xor(out, sample.bits() ^ last_bits_);
  last_step_ = count_ == 0 ? 0 : step;
  last_ms_ = sample.ms;
  last_bits_ = sample.bits();
  ++count_;
}

// The last window serves again if the bits fit into it, and if a new one would not be shorter.
void GorillaEncoder::put_xor(BitWriter& out, uint64_t bits) {
  if (bits == 0) return out.put(0, 1);
  const unsigned leading = std::min(static_cast<unsigned>(std::countl_zero(bits)), kLeadingMax);
  const unsigned width = 64 - leading - static_cast<unsigned>(std::countr_zero(bits));
  if (leading >= leading_ && leading + width <= leading_ + width_ && width_ <= width + kLeadingBits + kWidthBits) {
    out.put(0b01, 2);
  } else {
    out.put(0b11U | leading << 2U | (width - 1) << (2 + kLeadingBits), 2 + kLeadingBits + kWidthBits);
    leading_ = static_cast<uint8_t>(leading);
    width_ = static_cast<uint8_t>(width);
  }
  out.put(bits >> (64U - leading_ - width_), width_);
}

void GorillaEncoder::save_state(std::string& out) const {
  put_varint(out, count_);
  if (count_ == 0) return;
  put_varint(out, last_ms_);
  put_varint(out, last_step_);
  put_u64(out, last_bits_);
  put_u8(out, static_cast<uint8_t>(leading_ | static_cast<unsigned>(free_bits_) << kLeadingBits));
  put_u8(out, width_);
}

void GorillaEncoder::load_state(Decoder& in) {
  *this = {};
  const uint64_t count = in.varint();
  if (count == 0) return;
  count_ = static_cast<uint32_t>(count);
  last_ms_ = in.varint();
  last_step_ = in.varint();
  last_bits_ = in.u64();
  const uint8_t both = in.u8();
  leading_ = static_cast<uint8_t>(both & kLeadingMax);
  free_bits_ = static_cast<uint8_t>(both >> kLeadingBits);
  width_ = in.u8();
  if (count != count_ || last_ms_ > kTimeMax || last_step_ > last_ms_ || leading_ + width_ > 64) in.fail();
}

void append_gorilla(std::string& out, std::span<const Sample> samples, uint64_t origin_ms) {
  GorillaEncoder encoder;
  BitWriter bits(out);
  for (const Sample& sample : samples) encoder.encode_sample(bits, {sample.ms - origin_ms, sample.value});
  bits.finish();
}

bool decode_gorilla(std::string_view stream, uint32_t count, Samples& out, uint64_t origin_ms) {
  if (count == 0 || count / 4 > stream.size()) return count == 0 && stream.empty();  // a sample takes two bits
  out.resize(out.size() + count);
  const std::span<Sample> samples = std::span(out).last(count);
  BitReader in(stream);
  uint64_t step = in.take_varint(), ms = origin_ms + step, bits = in.take(64);
  uint64_t wrong = step | ms;  // The highest bit says that a time has not risen, or has passed kTimeMax.
  unsigned width = 0, trailing = 0;
  samples.front() = {ms, std::bit_cast<double>(bits)};
  for (Sample& sample : samples.subspan(1)) {
    step = &sample == &samples[1] ? in.take_varint() : step + take_delta_of_delta(in);
    ms += step;
    wrong |= (step - 1) | step | ms;
    const uint64_t head = in.peek();
    if ((head & 1U) == 0) {
      in.skip(1);
    } else {
      in.skip(2);
      if ((head & 2U) != 0) {
        in.skip(kLeadingBits + kWidthBits);
        width = static_cast<unsigned>(low_bits(head >> (2 + kLeadingBits), kWidthBits)) + 1;
        const unsigned end = static_cast<unsigned>(low_bits(head >> 2U, kLeadingBits)) + width;
        if (end > 64) return false;
        trailing = 64 - end;
      }
      bits ^= in.take(width) << trailing;
    }
    sample = {ms, std::bit_cast<double>(bits)};
  }
  return wrong <= kTimeMax && in.ends_here();
}

}  // namespace cairn::server::series
