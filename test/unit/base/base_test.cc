#include <catch2/catch.hpp>
#include <string>
#include <vector>

#include "base/append.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "base/codec.h"
#include "base/random.h"
#include "base/result.h"
#include "base/sampler.h"

using namespace cairn;

TEST_CASE("a sampler takes an exact share of the events, and each event of a repeated batch equally often") {
  constexpr uint32_t kEvery = 16, kSamplesOfEach = 1000;
  const uint32_t batch = GENERATE(2U, 15U, 16U, 32U, 96U);
  Sampler<kEvery> sampler;
  std::vector<uint32_t> samples(batch);
  uint32_t all = 0;
  for (uint32_t event = 0; event < batch * kEvery * kSamplesOfEach; ++event) {
    if (!sampler.count()) continue;
    ++samples[event % batch];
    ++all;
  }
  CHECK(all == batch * kSamplesOfEach);
  for (const uint32_t count : samples) CHECK(count == Approx(kSamplesOfEach).epsilon(0.15));
}

TEST_CASE("crc32c matches the vectors of RFC 3720 B.4") {
  CHECK(crc32c(std::string(32, '\0')) == 0x8A9136AAu);
  CHECK(crc32c(std::string(32, '\xff')) == 0x62A8AB43u);
  CHECK(crc32c("123456789") == 0xE3069283u);
  CHECK(crc32c("6789", crc32c("12345")) == 0xE3069283u);
}

TEST_CASE("the seeded hash, which may use AVX2, agrees with the plain one at any length") {
  SeededRandom random(1);
  for (std::string bytes; bytes.size() < 3000; bytes += static_cast<char>(random.next()))
    REQUIRE(hash64(bytes, 0) == hash64(bytes));
}

TEST_CASE("crc32c of long input equals the sum of its single bytes, at any length and alignment") {
  SeededRandom random(1);
  std::string bytes(4000, '\0');
  for (char& byte : bytes) byte = static_cast<char>(random.next());
  for (uint32_t begin = 0; begin < 8; ++begin) {
    const std::string_view rest = std::string_view(bytes).substr(begin);
    const uint32_t seed = begin * 0x9E3779B9U;
    uint32_t expected = seed;
    for (size_t length = 0; length < rest.size(); ++length) {
      REQUIRE(crc32c(rest.substr(0, length), seed) == expected);
      expected = crc32c(rest.substr(length, 1), expected);
    }
  }
}

TEST_CASE("a string that is to be filled has just the size that was asked for") {
  for (size_t bytes = 0; bytes < 200; ++bytes) REQUIRE(unfilled_string(bytes).size() == bytes);
}

TEST_CASE("a decoder fails once and for all on short or malformed input") {
  std::string out;
  put_varint(out, 300);
  put_bytes(out, "abc");
  put_u32(out, 7);
  Decoder in(out);
  CHECK(in.varint() == 300);
  CHECK(in.bytes() == "abc");
  CHECK(in.u32() == 7);
  CHECK((in.ok() && in.at_end()));
  CHECK(in.u8() == 0);
  CHECK(!in.ok());

  std::string lie;
  put_varint(lie, ~uint64_t{0});
  Decoder liar(lie);
  CHECK(liar.bytes().empty());
  CHECK(!liar.ok());
  Decoder overlong(std::string_view("\xff\xff\xff\xff\xff\xff\xff\xff\xff\x7f", 10));
  overlong.varint();
  CHECK(!overlong.ok());
}

TEST_CASE("varints round trip") {
  SeededRandom random(1);
  for (int i = 0; i < 10000; ++i) {
    const uint64_t value = random.next() >> random.below(64);
    std::string out;
    put_varint(out, value);
    Decoder in(out);
    REQUIRE(in.varint() == value);
    REQUIRE((in.ok() && in.at_end()));
  }
}

namespace {
Result<int> half(int n) {
  if (n % 2 != 0) return Error{ErrorCode::kInvalidArgument, "odd"};
  return n / 2;
}
Result<int> quarter(int n) {
  CAIRN_TRY(const int h, half(n));
  return half(h);
}
}  // namespace

TEST_CASE("results carry the first error up") {
  CHECK(quarter(8).value() == 2);
  CHECK(quarter(6).error().message == "odd");
  CHECK(quarter(7) == Result<int>(Error{ErrorCode::kInvalidArgument, "odd"}));
}

TEST_CASE("a slice keeps its bytes alive") {
  SharedBytes part;
  {
    SharedBytes whole(std::string(100, 'x') + "tail");
    part = whole.slice(100, 4);
  }
  CHECK(part.view() == "tail");
}

namespace {
std::string counting_bytes(size_t size) {
  std::string bytes;
  for (size_t i = 0; i < size; ++i) bytes.push_back(static_cast<char>(0x61 + i));
  return bytes;
}
}  // namespace

TEST_CASE("a piece of any size is written whole, and nothing beside it") {
  for (size_t size = 0; size <= 70; ++size) {
    const std::string piece = counting_bytes(size);
    std::string raw(size + 2, '.');
    REQUIRE(write_raw(&raw[1], piece) == &raw[1 + size]);
    REQUIRE(raw == "." + piece + ".");
    std::string counted(written_bytes(piece) + 2, '.');
    REQUIRE(write_bytes(&counted[1], piece) == &counted.back());
    REQUIRE(counted == "." + std::string(1, static_cast<char>(size)) + piece + ".");
  }
}

TEST_CASE("a string grows as by append, whatever room it has, and also by a part of itself") {
  for (size_t before = 0; before <= 70; ++before) {
    for (size_t size = 0; size <= 70; ++size) {
      const std::string front = counting_bytes(before);
      const std::string piece(size, '#');
      for (const size_t room : {size_t{0}, size - std::min<size_t>(size, 1), size, size + 1}) {
        const auto with_room = [&] {
          std::string out;
          out.reserve(before + room);
          out += front;
          return out;
        };
        std::string put = with_room();
        put_raw(put, piece);
        std::string extended = with_room();
        write_raw(extend(extended, size), piece);
        std::string doubled = with_room();
        const size_t from = before - std::min(before, size);
        put_raw(doubled, std::string_view(doubled).substr(from));
        REQUIRE((put == front + piece && extended == put && doubled == front + front.substr(from)));
        set_size(extended, before);
        REQUIRE((put.c_str() == put && extended.c_str() == front));  // they end with a zero
      }
    }
  }
}

TEST_CASE("a string that is extended byte by byte moves rarely") {
  std::string out;
  size_t moves = 0;
  for (size_t i = 0; i < 100'000; ++i) {
    moves += has_spare(out, 1) ? 0 : 1;
    *extend(out, 1) = 'x';
  }
  CHECK(moves < 30);
}

TEST_CASE("a varint has the length that was told, and is not read if it is cut") {
  for (unsigned bit = 0; bit < 64; ++bit) {
    for (const uint64_t value : {(uint64_t{1} << bit) - 1, uint64_t{1} << bit, ~uint64_t{0} >> bit}) {
      std::string room(kVarintBytesMax, '\0');
      const std::string_view written(room.data(), write_varint(room.data(), value));
      REQUIRE(written.size() == varint_bytes(value));
      REQUIRE(Decoder(written).varint() == value);
      const std::string followed = std::string(written) + std::string(9, '\xFF');
      Decoder first(followed);
      REQUIRE((first.varint() == value && first.remaining() == 9));
      Decoder cut(written.substr(0, written.size() - 1));
      REQUIRE((cut.varint() == 0 && !cut.ok()));
    }
  }
}
