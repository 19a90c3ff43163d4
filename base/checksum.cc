#include "base/checksum.h"

#define XXH_INLINE_ALL  // A row key is hashed several times for each command.
#include <xxhash.h>

#include <array>
#include <cstring>

#include "base/hash_avx2.h"

#if defined(__x86_64__)
#include <nmmintrin.h>
#elif defined(__aarch64__)
#include <arm_acle.h>
#include <sys/auxv.h>
#endif

namespace cairn {
namespace {

constexpr std::array<uint32_t, 256> make_table() {
  std::array<uint32_t, 256> table{};
  for (uint32_t i = 0; i < 256; ++i) {
    uint32_t c = i;
    for (int k = 0; k < 8; ++k) c = (c & 1) ? (c >> 1) ^ 0x82F63B78u : c >> 1;
    table[i] = c;
  }
  return table;
}
constexpr auto kTable = make_table();

uint32_t crc32c_portable(const char* p, size_t n, uint32_t crc) {
  for (size_t i = 0; i < n; ++i) crc = kTable[(crc ^ static_cast<uint8_t>(p[i])) & 0xFF] ^ (crc >> 8);
  return crc;
}

#if defined(__x86_64__)
// The CRC instruction takes three cycles, but one can begin in each cycle. So long input is summed in three lanes.
constexpr size_t kLaneBytes = 256, kRoundBytes = 3 * kLaneBytes;

// Entry [i][b] is the sum that byte i of a sum, with the value b, leaves behind a lane of zeros. A CRC is linear, so
// only the entries of single bits have to be computed.
constexpr auto kBehindLane = [] {
  std::array<std::array<uint32_t, 256>, 4> tables{};
  for (uint32_t bit = 0; bit < 32; ++bit) {
    uint32_t crc = 1U << bit;
    for (size_t i = 0; i < kLaneBytes; ++i) crc = kTable[crc & 0xFF] ^ (crc >> 8);
    auto& table = tables[bit / 8];
    const uint32_t value = 1U << bit % 8;
    for (uint32_t lower = 0; lower < value; ++lower) table[value | lower] = crc ^ table[lower];
  }
  return tables;
}();

inline uint32_t behind_lane(uint64_t crc) {
  return kBehindLane[0][crc & 0xFF] ^ kBehindLane[1][crc >> 8 & 0xFF] ^ kBehindLane[2][crc >> 16 & 0xFF] ^
         kBehindLane[3][crc >> 24 & 0xFF];
}

inline uint64_t word_at(const char* p) {
  uint64_t word;
  std::memcpy(&word, p, 8);
  return word;
}

__attribute__((target("sse4.2"))) uint32_t crc32c_hardware(const char* p, size_t n, uint32_t crc32) {
  uint64_t crc = crc32;
  for (; n >= kRoundBytes; n -= kRoundBytes, p += kRoundBytes) {
    uint64_t second = 0, third = 0;
    for (size_t i = 0; i < kLaneBytes; i += 8) {
      crc = _mm_crc32_u64(crc, word_at(p + i));
      second = _mm_crc32_u64(second, word_at(p + kLaneBytes + i));
      third = _mm_crc32_u64(third, word_at(p + 2 * kLaneBytes + i));
    }
    crc = behind_lane(behind_lane(crc) ^ second) ^ third;
  }
  for (; n >= 8; n -= 8, p += 8) crc = _mm_crc32_u64(crc, word_at(p));
  auto narrow = static_cast<uint32_t>(crc);
  if (n >= 4) {
    uint32_t word;
    std::memcpy(&word, p, 4);
    narrow = _mm_crc32_u32(narrow, word);
    n -= 4, p += 4;
  }
  for (; n > 0; --n, ++p) narrow = _mm_crc32_u8(narrow, static_cast<uint8_t>(*p));
  return narrow;
}
const bool kHasHardware = __builtin_cpu_supports("sse4.2") > 0;
#elif defined(__aarch64__)
__attribute__((target("+crc"))) uint32_t crc32c_hardware(const char* p, size_t n, uint32_t crc) {
  for (; n >= 8; n -= 8, p += 8) {
    uint64_t word;
    std::memcpy(&word, p, 8);
    crc = __crc32cd(crc, word);
  }
  for (; n > 0; --n, ++p) crc = __crc32cb(crc, static_cast<uint8_t>(*p));
  return crc;
}
const bool kHasHardware = (getauxval(AT_HWCAP) & HWCAP_CRC32) != 0;
#endif

}  // namespace

uint32_t crc32c(std::string_view bytes, uint32_t seed) {
  const uint32_t start = ~seed;
#if defined(__x86_64__) || defined(__aarch64__)
  if (kHasHardware) return ~crc32c_hardware(bytes.data(), bytes.size(), start);
#endif
  return ~crc32c_portable(bytes.data(), bytes.size(), start);
}

uint64_t hash64(std::string_view bytes) { return XXH3_64bits(bytes.data(), bytes.size()); }
uint64_t hash64(std::string_view bytes, uint64_t seed) {
#if defined(__x86_64__)
  if (__builtin_cpu_supports("avx2") > 0) return hash64_with_avx2(bytes.data(), bytes.size(), seed);
#endif
  return XXH3_64bits_withSeed(bytes.data(), bytes.size(), seed);
}

}  // namespace cairn
