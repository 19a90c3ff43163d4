// Gorilla's codec: second differences of times and XOR of values (docs/internals/formats/series.md). Pure.
#pragma once

#include <string>
#include <string_view>

#include "base/codec.h"
#include "server/commands/series/codec/sample.h"

namespace cairn::server::series {

// It appends to a stream of bits, of which it needs only the last byte. So the open block of a series grows without
// being read.
class GorillaEncoder {
 public:
  static constexpr size_t kSampleBytesMax = 24;  // that append() adds

  // Requires: `tail` ends with the last byte of the stream, and the sample is later than the last one.
  void append(std::string& tail, Sample sample);
  uint32_t count() const { return count_; }
  Sample last() const { return {last_ms_, std::bit_cast<double>(last_bits_)}; }  // requires: count() > 0

  void save(std::string& out) const;
  void load(Decoder& in);  // A state that no encoder has makes `in` fail.

 private:
  uint64_t last_ms_ = 0;
  uint64_t last_step_ = 0;
  uint64_t last_bits_ = 0;
  uint32_t count_ = 0;
  uint8_t leading_ = 0;    // zeros before the window of the XOR
  uint8_t width_ = 0;      // of that window; 0: there is none yet
  uint8_t free_bits_ = 0;  // in the last byte
};

// Appends the `count` samples of a whole stream. False: it is damaged, and `out` may have more samples than before.
bool decode_gorilla(std::string_view stream, uint32_t count, Samples& out);

}  // namespace cairn::server::series
