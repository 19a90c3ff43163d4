// Any bytes, read as samples, come back bit for bit from both codecs. Read as a block, they never crash the decoder,
// and what it accepts is sound.
#include <algorithm>
#include <cstdint>
#include <string>

#include "server/commands/series/codec/block.h"
#include "server/commands/series/codec/gorilla.h"
#include "test/fuzz/check.h"

namespace cairn::server::series {
namespace {

using fuzz::check;

void check_block(std::string_view block) {
  Samples samples;
  if (!decode_block(block, samples)) return check(samples.empty(), "a damaged block leaves samples");
  const auto falls = [](const Sample& a, const Sample& b) { return a.ms >= b.ms; };
  check(std::ranges::adjacent_find(samples, falls) == samples.end() && samples.back().ms <= kTimeMax,
        "the times of a block do not rise");
}

// A first byte chooses the kind of the value, so that decimal numbers are frequent.
Samples samples_in(std::string_view bytes) {
  Samples samples;
  Decoder in(bytes);
  for (uint64_t ms = 0; samples.size() < kBlockSamplesMax; ++ms) {
    const uint8_t kind = in.u8();
    const uint64_t step = in.varint();
    const double value = kind < 64 ? in.fixed<double>() : in.fixed<int16_t>() / (kind < 128 ? 1.0 : 100.0);
    if (!in.ok() || ms > kTimeMax || step > kTimeMax - ms) break;
    samples.push_back({ms += step, value});
  }
  return samples;
}

void check_bytes(std::string_view bytes) {
  check_block(bytes);
  Decoder state(bytes);
  GorillaEncoder encoder;
  encoder.load_state(state);
  std::string stream(state.rest());
  Samples samples;
  (void)decode_gorilla(stream, encoder.count(), samples);
  if (state.ok() && !stream.empty()) encoder.append(stream, {encoder.last().ms + 1, 1.5});

  samples = samples_in(bytes);
  if (samples.empty()) return;
  for (const Codec codec : {Codec::kGorilla, Codec::kDecimal}) {
    std::string block;
    append_encoded_sample_block(block, samples, codec);
    Samples back;
    check(decode_block(block, back) && back == samples, "samples come back changed");
    block[bytes.size() % block.size()] = bytes.back();
    check_block(block);
  }
}

}  // namespace
}  // namespace cairn::server::series

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  cairn::server::series::check_bytes(std::string(data, data + size));
  return 0;
}
