// This file alone is compiled with -mavx2. It must use no inline function of another header, because the linker might
// then take this copy for CPUs without AVX2 too. Those of xxHash are static.
#include "base/hash_avx2.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

namespace cairn {

uint64_t hash64_with_avx2(const char* bytes, size_t size, uint64_t seed) {
  return XXH3_64bits_withSeed(bytes, size, seed);
}

}  // namespace cairn
