// Gorilla's codec: second differences of times and XOR of values (docs/internals/formats/series.md). Pure.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "base/codec.h"
#include "server/commands/series/codec/sample.h"

namespace cairn::server::series {

class BitWriter;

// Appends samples to a stream of bits, of which it needs only the last byte. So the open block of a series grows
// without being read.
class GorillaEncoder {
 public:
  static constexpr size_t kSampleBytesMax = 24;  // The most bytes that append() adds for one sample.

  // Requires: `tail` ends with the last byte of the stream, and the sample is later than the last one.
  void append(std::string& tail, Sample sample);
  // Adds a sample as append() does, to a stream that is written at once.
  void encode_sample(BitWriter& out, Sample sample);
  uint32_t count() const { return count_; }
  Sample last() const { return {last_ms_, std::bit_cast<double>(last_bits_)}; }  // requires: count() > 0

  void save_state(std::string& out) const;
  void load_state(Decoder& in);  // A state that no encoder has makes `in` fail.

 private:
  void put_xor(BitWriter& out, uint64_t bits);

  uint64_t last_ms_ = 0;
  uint64_t last_step_ = 0;
  uint64_t last_bits_ = 0;
  uint32_t count_ = 0;
  uint8_t leading_ = 0;    // The number of zero bits before the window of the XOR.
  uint8_t width_ = 0;      // The width of the XOR's window, or 0 if there is no window yet.
  uint8_t free_bits_ = 0;  // The number of unused bits in the stream's last byte.
};

// Appends a whole stream, whose times count from `origin_ms`.
void append_gorilla(std::string& out, std::span<const Sample> samples, uint64_t origin_ms);
// Appends the `count` samples of a whole stream. False: it is corrupt, and `out` may have more samples than before.
bool decode_gorilla(std::string_view stream, uint32_t count, Samples& out, uint64_t origin_ms = 0);

}  // namespace cairn::server::series
