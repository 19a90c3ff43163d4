// xxh3 with AVX2. The static xxHash library has only SSE2, which needs far more instructions for a block of a table.
#pragma once

#include <cstddef>
#include <cstdint>

namespace cairn {

// Gives the same result as hash64(). Requires: on x86-64, the CPU has AVX2.
uint64_t hash64_with_avx2(const char* bytes, size_t size, uint64_t seed);

}  // namespace cairn
