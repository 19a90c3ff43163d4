#include "server/commands/series/codec/decimal.h"

#include <cmath>
#include <memory>
#include <optional>
#include <utility>

#include "server/commands/series/codec/column.h"

namespace cairn::server::series {
namespace {

constexpr std::array kPowersOfTen{1e0,  1e1,  1e2,  1e3,  1e4,  1e5,  1e6,  1e7,  1e8, 1e9,
                                  1e10, 1e11, 1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18};
constexpr unsigned kExponentBits = 5;
constexpr size_t kValuesTried = 32;
// A bit of a correction costs more than one of an integer, because a column codes rare wide numbers badly. How much
// more depends on the values, so each of these weights names a scale to try.
constexpr uint64_t kIntegerWeight = 8;
constexpr std::array<uint64_t, 2> kCorrectionWeights{7, 16};

struct Scale {
  unsigned exponent = 0;
  bool single = false;  // The values were floats of 32 bits once.
  friend bool operator==(const Scale&, const Scale&) = default;

  // None: the value is no number, or too large.
  std::optional<uint64_t> integer_of(double value) const {
    const double scaled = value * kPowersOfTen[exponent];
    if (!(std::abs(scaled) < 9e18)) return std::nullopt;
    return static_cast<uint64_t>(static_cast<int64_t>(scaled + std::copysign(0.5, scaled)));
  }
  // IEEE 754 fixes the result of a division, so every machine gets the same bits.
  double value_of(uint64_t integer) const {
    const double value = static_cast<double>(static_cast<int64_t>(integer)) / kPowersOfTen[exponent];
    return single ? static_cast<float>(value) : value;
  }
  uint64_t correction(const Sample& sample, uint64_t integer) const {
    return sample.bits() - std::bit_cast<uint64_t>(value_of(integer));
  }
};

// It estimates the bits that some of the values need, and stops above `stop_above_bits`.
uint64_t estimate_encoded_bits(std::span<const Sample> samples, Scale scale, uint64_t correction_weight,
                               uint64_t stop_above_bits) {
  uint64_t bits = 0;
  const size_t stride = samples.size() / kValuesTried + 1;
  for (size_t i = 0; i < samples.size() && bits <= stop_above_bits; i += stride) {
    const uint64_t integer = scale.integer_of(samples[i].value).value_or(0);
    bits += kIntegerWeight * width_of(zigzag(integer)) +
            correction_weight * width_of(zigzag(scale.correction(samples[i], integer)));
  }
  return bits;
}

Scale choose_scale(std::span<const Sample> samples, uint64_t correction_weight) {
  Scale best;
  uint64_t least = ~uint64_t{0};
  for (unsigned exponent = 0; exponent < kPowersOfTen.size(); ++exponent) {
    for (const bool single : {false, true}) {
      const uint64_t bits = estimate_encoded_bits(samples, {exponent, single}, correction_weight, least);
      if (bits >= least) continue;
      best = {exponent, single};
      least = bits;
    }
  }
  return best;
}

std::string encode_samples_at_scale(Scale scale, std::span<const Sample> samples) {
  std::string out;
  BitWriter bits(out);
  bits.put(scale.exponent, kExponentBits);
  bits.put(scale.single ? 1 : 0, 1);
  std::vector<uint64_t> column(samples.size());
  std::ranges::transform(samples, column.begin(), [&](const Sample& sample) { return sample.ms - samples[0].ms; });
  encode_integer_column(bits, column);
  // A value without an integer form repeats the previous integer, and its correction restores the value.
  uint64_t integer = 0;
  for (size_t i = 0; i < samples.size(); ++i)
    column[i] = integer = scale.integer_of(samples[i].value).value_or(integer);
  encode_integer_column(bits, column);
  for (size_t i = 0; i < samples.size(); ++i) column[i] = scale.correction(samples[i], column[i]);
  encode_integer_column(bits, column);
  bits.finish();
  return out;
}

}  // namespace

void append_decimal_stream(std::string& out, std::span<const Sample> samples) {
  std::string best;
  std::optional<Scale> tried;
  for (const uint64_t weight : kCorrectionWeights) {
    const Scale scale = choose_scale(samples, weight);
    if (std::exchange(tried, scale) == scale) continue;
    if (std::string stream = encode_samples_at_scale(scale, samples); best.empty() || stream.size() < best.size())
      best = std::move(stream);
  }
  out += best;
}

bool decode_decimal_stream(std::string_view stream, uint64_t first_ms, std::span<Sample> samples) {
  BitReader in(stream);
  const Scale scale{static_cast<unsigned>(in.take(kExponentBits)), in.take(1) != 0};
  if (scale.exponent >= kPowersOfTen.size()) return false;
  const size_t count = samples.size();
  const auto memory = std::make_unique_for_overwrite<uint64_t[]>(3 * count);
  const std::span columns(memory.get(), 3 * count);
  for (size_t at = 0; at < columns.size(); at += count) decode_integer_column(in, columns.subspan(at, count));

  const uint64_t* column = columns.data();
  uint64_t next_ms = first_ms, wrong = 0;  // The highest bit says that a time has not risen, or has passed kTimeMax.
  for (Sample& sample : samples) {
    const uint64_t ms = first_ms + *column;
    wrong |= (ms - next_ms) | ms;
    next_ms = ms + 1;
    sample = {ms, std::bit_cast<double>(std::bit_cast<uint64_t>(scale.value_of(column[count])) + column[2 * count])};
    ++column;
  }
  return wrong <= kTimeMax && in.ends_here();
}

}  // namespace cairn::server::series
