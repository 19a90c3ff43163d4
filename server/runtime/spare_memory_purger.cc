#include "server/runtime/spare_memory_purger.h"

#include <fmt/format.h>
#include <sys/prctl.h>
#include <sys/types.h>

#include <bit>
#include <cstddef>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

// jemalloc(3). Null where the process has another allocator.
extern "C" int mallctl(const char* name, void* old, size_t* old_size, void* value, size_t value_size)
    __attribute__((weak));
extern "C" void* mallocx(size_t size, int flags) __attribute__((weak));
extern "C" void dallocx(void* memory, int flags) __attribute__((weak));

namespace cairn::server {

namespace {
constexpr int kNoThreadCache = 1 << 8;      // MALLOCX_TCACHE_NONE
constexpr uint64_t kOwnExtentPagesMin = 4;  // smaller allocations share their pages
constexpr int kClaimRounds = 32;

constexpr int in_arena(unsigned arena) { return static_cast<int>(arena + 1) << 20; }  // MALLOCX_ARENA

// While purged pages are claimed, the allocator counts them as used. Readers then get the figures from before.
std::mutex frozen_facts_mutex;
std::optional<AllocatorFacts> frozen_facts;

template <typename T = size_t>
std::optional<T> read_mallctl(const std::string& name) {
  T value = 0;
  size_t size = sizeof value;
  return mallctl(name.c_str(), &value, &size, nullptr, 0) == 0 ? std::optional(value) : std::nullopt;
}

void refresh_allocator_stats() {
  uint64_t epoch = 1;
  (void)mallctl("epoch", nullptr, nullptr, &epoch, sizeof epoch);
}

// jemalloc counts in pages of its own. On ARM64 they have 64 KiB, even where those of the kernel have 4 KiB.
uint64_t allocator_page_bytes() { return read_mallctl("arenas.page").value_or(0); }

// 4096 stands for all arenas (MALLCTL_ARENAS_ALL).
AllocatorFacts read_jemalloc_stats() {
  refresh_allocator_stats();
  return {.allocated = read_mallctl("stats.allocated").value_or(0),
          .active = read_mallctl("stats.active").value_or(0),
          .resident = read_mallctl("stats.resident").value_or(0),
          .unused = read_mallctl("stats.arenas.4096.pdirty").value_or(0) * allocator_page_bytes(),
          .metadata = read_mallctl("stats.metadata").value_or(0)};
}

// For each purged extent of the arena, the size of an allocation that fits into it; ascending.
std::vector<size_t> sizes_within_purged_extents(unsigned arena) {
  std::vector<size_t> sizes;
  for (unsigned size_class = 0;; ++size_class) {
    const std::string prefix = fmt::format("stats.arenas.{}.extents.{}.", arena, size_class);
    const auto count = read_mallctl(prefix + "nretained");
    if (!count) return sizes;
    if (*count == 0) continue;
    // An allocation takes a page more than its size, and is served from the next size class, a quarter larger.
    const uint64_t mean = read_mallctl(prefix + "retained_bytes").value_or(0) / *count;
    const uint64_t size = std::bit_floor(mean * 3 / 4);
    if (size >= kOwnExtentPagesMin * allocator_page_bytes()) sizes.insert(sizes.end(), *count, size);
  }
}

// Allocates the purged extents without touching them. Each round takes more than a third of what is left.
std::vector<void*> allocate_purged_extents() {
  std::vector<void*> claimed;
  const unsigned arenas = read_mallctl<unsigned>("arenas.narenas").value_or(0);
  for (int round = 0; round < kClaimRounds; ++round) {
    const size_t before = claimed.size();
    refresh_allocator_stats();
    for (unsigned arena = 0; arena < arenas; ++arena) {
      const std::vector<size_t> sizes = sizes_within_purged_extents(arena);
      for (auto size = sizes.rbegin(); size != sizes.rend(); ++size) {
        if (void* memory = mallocx(*size, in_arena(arena) | kNoThreadCache)) claimed.push_back(memory);
      }
    }
    if (claimed.size() == before) break;
  }
  return claimed;
}
}  // namespace

AllocatorFacts allocator_facts() {
  if (mallctl == nullptr) return {};
  const std::lock_guard lock(frozen_facts_mutex);
  return frozen_facts ? *frozen_facts : read_jemalloc_stats();
}

void allow_huge_pages(bool allowed) {
  if (mallctl != nullptr) (void)prctl(PR_SET_THP_DISABLE, allowed ? 0 : 1, 0, 0, 0);
}

// jemalloc does so in each arena whose unused pages decay at all, however slowly. server/main.cc turns decay off.
void enable_eager_large_extent_purge() {
  if (mallctl == nullptr) return;
  ssize_t decay_ms = ssize_t{24} * 3600 * 1000;
  (void)mallctl("arenas.dirty_decay_ms", nullptr, nullptr, &decay_ms, sizeof decay_ms);  // This is for later arenas.
  for (unsigned arena = read_mallctl<unsigned>("arenas.narenas").value_or(0); arena-- > 0;)
    (void)mallctl(fmt::format("arena.{}.dirty_decay_ms", arena).c_str(), nullptr, nullptr, &decay_ms, sizeof decay_ms);
}

void release_unused_memory_to_os() {
  if (mallctl != nullptr) (void)mallctl("arena.4096.purge", nullptr, nullptr, nullptr, 0);
}

// A page that was allocated and freed counts as dirty again, so the next purge includes it.
void release_refilled_pages_to_os() {
  if (mallctl == nullptr) return;
  {
    const std::lock_guard lock(frozen_facts_mutex);
    if (frozen_facts) return;
    frozen_facts = read_jemalloc_stats();
  }
  release_unused_memory_to_os();
  for (void* memory : allocate_purged_extents()) dallocx(memory, kNoThreadCache);
  release_unused_memory_to_os();
  const std::lock_guard lock(frozen_facts_mutex);
  frozen_facts.reset();
}

}  // namespace cairn::server
