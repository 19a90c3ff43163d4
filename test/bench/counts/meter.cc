#include "test/bench/counts/meter.h"

#include <algorithm>
#include <cstddef>
#include <cstdlib>
#include <new>

namespace {
uint64_t allocations = 0;

// The usual operator delete frees this, that of jemalloc too.
[[gnu::always_inline]] inline void* allocate(size_t bytes, std::align_val_t alignment = std::align_val_t{1}) {
  ++allocations;
  bytes = std::max<size_t>(bytes, 1);
  const auto boundary = static_cast<size_t>(alignment);
  void* memory = boundary <= alignof(std::max_align_t) ? std::malloc(bytes) : std::aligned_alloc(boundary, bytes);
  if (memory == nullptr) std::abort();
  return memory;
}
}  // namespace

void* operator new(size_t bytes) { return allocate(bytes); }
void* operator new[](size_t bytes) { return allocate(bytes); }
void* operator new(size_t bytes, std::align_val_t alignment) { return allocate(bytes, alignment); }
void* operator new[](size_t bytes, std::align_val_t alignment) { return allocate(bytes, alignment); }
void* operator new(size_t bytes, const std::nothrow_t& /*tag*/) noexcept { return allocate(bytes); }
void* operator new[](size_t bytes, const std::nothrow_t& /*tag*/) noexcept { return allocate(bytes); }

[[gnu::noinline]] uint64_t cairn_counted(const std::function<void()>& work) {
  const uint64_t before = allocations;
  work();
  return allocations - before;
}

[[gnu::noinline]] void cairn_not_counted(const std::function<void()>& work) {
  const uint64_t before = allocations;
  work();
  allocations = before;
}
