// The codecs of time series give every sample back bit for bit, and their bytes stay as they are.
#include <catch2/catch.hpp>

#include <fmt/format.h>

#include <cmath>

#include "base/random.h"
#include "server/commands/series/codec/block.h"
#include "server/commands/series/codec/gorilla.h"

namespace cairn::server::series {
namespace {

std::string sealed_block(const Samples& samples, Codec codec) {
  std::string block;
  append_encoded_sample_block(block, samples, codec);
  return block;
}

// As the open block grows: the encoder is saved after each sample, and sees only the last byte.
std::string grown_stream(const Samples& samples) {
  std::string stream, state(1, '\0');
  for (const Sample& sample : samples) {
    GorillaEncoder encoder;
    Decoder in(state);
    encoder.load_state(in);
    std::string tail = stream.substr(stream.size() - std::min<size_t>(stream.size(), 1));
    stream.resize(stream.size() - tail.size());
    encoder.append(tail, sample);
    if (!in.ok() || encoder.last() != sample || tail.size() > 1 + GorillaEncoder::kSampleBytesMax) return {};
    stream += tail;
    state.clear();
    encoder.save_state(state);
  }
  return stream;
}

bool come_back(const Samples& samples) {
  Samples open, gorilla, decimal;
  const std::string block = sealed_block(samples, Codec::kDecimal);
  const auto header = decode_block_header(block.substr(0, kBlockHeaderBytesMax));
  return decode_gorilla(grown_stream(samples), static_cast<uint32_t>(samples.size()), open) && open == samples &&
         decode_block(sealed_block(samples, Codec::kGorilla), gorilla) && gorilla == samples &&
         decode_block(block, decimal) && decimal == samples && header && header->count == samples.size() &&
         header->first_ms == samples.front().ms && header->last_ms == samples.back().ms;
}

// Hundredths that wander, with some jitter in their times.
Samples wandering(Random& random, size_t count) {
  Samples samples;
  uint64_t ms = 1'700'000'000'000, hundredths = 5000;
  while (samples.size() < count) {
    ms += 15'000 + (random.chance(0.1) ? random.below(5) : 0);
    hundredths += random.below(9) - 4;
    samples.push_back({ms, static_cast<double>(hundredths) / 100});
  }
  return samples;
}

std::string hex_of_block(std::string_view bytes) {
  std::string text;
  for (const char byte : bytes) text += fmt::format("{:02x}", static_cast<uint8_t>(byte));
  return text;
}

TEST_CASE("each codec writes the same block bytes as before") {
  SeededRandom random(1);
  Samples decimals = wandering(random, 12), floats = decimals, counter = wandering(random, 40);
  decimals[3].value = std::nextafter(decimals[3].value, 0.0);
  for (Sample& sample : floats) sample.value = static_cast<float>(sample.value);
  for (size_t i = 0; i < counter.size(); ++i)
    counter[i] = {1000 * i, static_cast<double>(i * i * 4096 + (i == 39 ? 1 : 0))};
  CHECK(hex_of_block(grown_stream(decimals)) ==
        "98c596ffbc315c8fc2f528fc484098753fb8b7de7aebadbfc8228b2cb20884a82cb2c8228b4087bae1861b6ef82bacb0c20a2b80165964"
        "914516e8adb7de7aeb01228f3cf2c823a0b0c20a2bac002aa490420a2900");
  CHECK(hex_of_block(sealed_block({{0, 1}, {10, 1}, {120, 2}, {999, -0.0}, {1ULL << 40U, 2}}, Codec::kGorilla)) ==
        "01050080808080802000000000000000f03f0a86eca0fcff046c10fcffffffff54f1ffffff0100000d");
  CHECK(hex_of_block(sealed_block(decimals, Codec::kDecimal)) ==
        "020c98c596ffbc318c890a42050084a91d00021040812330102e16410455d04000b87f");
  CHECK(hex_of_block(sealed_block(floats, Codec::kDecimal)) ==
        "020c98c596ffbc318c890a62050084a91d00021040812330102e164104554000");
  CHECK(hex_of_block(sealed_block(counter, Codec::kDecimal)) == "022800d8b002400440e83d001000000800080000b00c01");
}

TEST_CASE("timestamps round-trip at the limits of every encoding width") {
  CHECK(come_back({{0, 1}}));
  CHECK(come_back({{kTimeMax, 1}}));
  CHECK(come_back({{0, 1}, {kTimeMax, 2}}));
  CHECK(come_back({{0, 1}, {1, 1}, {kTimeMax, 1}}));
  CHECK(come_back({{0, 1}, {kTimeMax - 1, 1}, {kTimeMax, 1}}));
  for (unsigned bits = 2; bits < 62; ++bits) {
    for (uint64_t change = (uint64_t{1} << bits) - 2; change < (uint64_t{1} << bits) + 2; ++change) {
      INFO(change);
      CHECK(come_back({{5, 1}, {6, 1}, {7 + change, 1}, {8 + change, 1}, {9 + change, 1}}));
    }
  }
}

TEST_CASE("special and random values among decimal ones come back bit for bit") {
  constexpr uint64_t kStale = 0x7ff0'0000'0000'0002;
  const std::vector<double> special{std::nan(""), std::bit_cast<double>(kStale),
                                    INFINITY,     -INFINITY,
                                    -0.0,         5e-324,
                                    1.7e308,      51.846000000000004,
                                    9.3e18,       -9e18,
                                    1e-18};
  SeededRandom random(2);
  for (const size_t count : {1U, 2U, 3U, 7U, 33U, 240U, 1024U, kBlockSamplesMax}) {
    for (const double share : {0.0, 0.01, 0.5, 1.0}) {
      Samples odd = wandering(random, count), noise = odd;
      for (size_t i = 0; i < count; ++i) {
        if (random.chance(share)) odd[i].value = special[random.below(special.size())];
        if (random.chance(share)) noise[i].value = std::bit_cast<double>(random.next() >> random.below(64));
      }
      INFO(count << " samples, a share of " << share);
      CHECK(come_back(odd));
      CHECK(come_back(noise));
    }
  }
}

TEST_CASE("decimal numbers take a fraction of Gorilla's bytes, and no block takes more") {
  SeededRandom random(3);
  Samples samples = wandering(random, 1000);
  CHECK(sealed_block(samples, Codec::kDecimal).size() * 5 < sealed_block(samples, Codec::kGorilla).size());
  for (size_t i = 0; i < samples.size(); ++i) samples[i].value = std::ldexp(1.0, static_cast<int>(random.below(900)));
  CHECK(sealed_block(samples, Codec::kDecimal) == sealed_block(samples, Codec::kGorilla));
}

TEST_CASE("a truncated or extended block is refused, and one with a flipped bit is refused or still valid") {
  SeededRandom random(4);
  const std::string block = sealed_block(wandering(random, 30), GENERATE(Codec::kGorilla, Codec::kDecimal));
  Samples samples;
  CHECK_FALSE(decode_block(block + '\0', samples));
  for (size_t size = 0; size < block.size(); ++size) CHECK_FALSE(decode_block(block.substr(0, size), samples));
  CHECK(samples.empty());
  size_t unsound = 0;
  for (size_t bit = 0; bit < block.size() * 8; ++bit) {
    std::string changed = block;
    changed[bit / 8] = static_cast<char>(static_cast<uint8_t>(changed[bit / 8]) ^ 1U << bit % 8);
    samples.clear();
    if (decode_block(changed, samples) ? !come_back(samples) : !samples.empty()) ++unsound;
  }
  CHECK(unsound == 0);
}

}  // namespace
}  // namespace cairn::server::series
