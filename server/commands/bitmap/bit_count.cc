#include "server/commands/bitmap/bit_count.h"

#if defined(__x86_64__)
#include <immintrin.h>
#endif

#include "base/codec.h"

namespace cairn::server {
namespace {

// It is compiled anew for the target of each caller. std::popcount() would be a call in a build without inlining.
[[gnu::always_inline]] inline uint64_t count_set_bits_by_word(std::string_view bytes) {
  constexpr size_t kWordBytes = sizeof(uint64_t), kStepBytes = 8 * kWordBytes;
  uint64_t count = 0;
  size_t at = 0;
  for (; at + kStepBytes <= bytes.size(); at += kStepBytes) {
#pragma GCC unroll 8
    for (size_t word = 0; word < kStepBytes; word += kWordBytes)
      count += static_cast<uint64_t>(__builtin_popcountll(get_fixed<uint64_t>(bytes.data() + at + word)));
  }
  for (; at < bytes.size(); ++at) count += static_cast<uint64_t>(__builtin_popcount(static_cast<uint8_t>(bytes[at])));
  return count;
}

#if defined(__x86_64__)
__attribute__((target("popcnt"))) uint64_t count_with_popcnt(std::string_view bytes) {
  return count_set_bits_by_word(bytes);
}

// A shuffle looks up the counts of 32 half bytes at once. The sums of one step fit into bytes.
__attribute__((target("avx2,popcnt"))) uint64_t count_with_avx2(std::string_view bytes) {
  constexpr size_t kStepBytes = 8 * sizeof(__m256i);
  constexpr size_t kCacheLineBytes = 64, kBytesAhead = 2048;  // The CPU's own prefetching stops at each page.
  const __m256i counts = _mm256_broadcastsi128_si256(_mm_setr_epi8(0, 1, 1, 2, 1, 2, 2, 3, 1, 2, 2, 3, 2, 3, 3, 4));
  const __m256i low_half = _mm256_set1_epi8(0x0f), zero = _mm256_setzero_si256();
  __m256i totals = zero;
  for (; bytes.size() >= kStepBytes; bytes.remove_prefix(kStepBytes)) {
    __m256i sums = zero;
#pragma GCC unroll 4
    for (size_t at = 0; at < kStepBytes; at += kCacheLineBytes) __builtin_prefetch(bytes.data() + kBytesAhead + at);
#pragma GCC unroll 8
    for (size_t at = 0; at < kStepBytes; at += sizeof(__m256i)) {
      const __m256i next = _mm256_loadu_si256(reinterpret_cast<const __m256i*>(bytes.data() + at));
      sums = _mm256_add_epi8(sums, _mm256_shuffle_epi8(counts, next & low_half));
      sums = _mm256_add_epi8(sums, _mm256_shuffle_epi8(counts, _mm256_srli_epi16(next, 4) & low_half));
    }
    totals += _mm256_sad_epu8(sums, zero);
  }
  return static_cast<uint64_t>(totals[0] + totals[1] + totals[2] + totals[3]) + count_set_bits_by_word(bytes);
}
#endif

}  // namespace

uint64_t count_set_bits_portably(std::string_view bytes) { return count_set_bits_by_word(bytes); }

uint64_t count_set_bits(std::string_view bytes) {
#if defined(__x86_64__)
  if (__builtin_cpu_supports("avx2") > 0) return count_with_avx2(bytes);
  if (__builtin_cpu_supports("popcnt") > 0) return count_with_popcnt(bytes);
#endif
  return count_set_bits_portably(bytes);
}

}  // namespace cairn::server
