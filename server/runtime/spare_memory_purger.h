// Memory that the allocator keeps for reuse, and gives back to the system once nothing has used it for a while.
#pragma once

#include <algorithm>
#include <cstdint>
#include <utility>

#include "base/types.h"

namespace cairn::server {

// Decides when it is worth giving the allocator's free memory back to the system. Pure.
class SpareMemoryPurger {
 public:
  static constexpr Duration kPeriod = 10 * kSecond;
  static constexpr uint64_t kKept = 32u << 20;

  // Records how much free memory the allocator holds. Returns true if that stayed above kKept for a whole period.
  bool spared(uint64_t free_bytes, Instant now) {
    if (began_ == 0) began_ = now;
    least_ = std::min(least_, free_bytes);
    if (now - began_ < kPeriod) return false;
    const bool much = least_ > kKept;
    began_ = now;
    least_ = free_bytes;
    return much;
  }

 private:
  Instant began_ = 0;
  uint64_t least_ = ~0ull;
};

// Decides whether to use transparent huge pages. They waste memory on a nearly empty node, because a few bytes can
// occupy 2 MiB, and the kernel refills the parts of a huge page that the allocator has released.
class HugePages {
 public:
  static constexpr uint64_t kFrom = 32u << 20, kBelow = 24u << 20;
  static constexpr uint64_t kSmall = 64u << 20;

  // Takes the bytes currently allocated, and returns whether wanted() has changed.
  bool look(uint64_t allocated) {
    const bool before = wanted_;
    wanted_ = allocated >= (wanted_ ? kBelow : from_);
    return wanted_ != before;
  }
  // Call this before memory is given back to the system. A small node then does without huge pages until it has grown
  // by kFrom. Returns true if that has turned them off.
  bool give_back(uint64_t allocated) {
    if (allocated >= kSmall) return false;
    from_ = allocated + kFrom;
    return std::exchange(wanted_, false);
  }
  bool wanted() const { return wanted_; }
  // True if give_back() would end the use of huge pages.
  bool dispensable(uint64_t allocated) const { return wanted_ && allocated < kSmall; }

 private:
  bool wanted_ = false;
  uint64_t from_ = kFrom;
};
// Turns huge pages on or off for the whole process. It does nothing if the allocator is not jemalloc.
void allow_huge_pages(bool allowed);

// What the allocator says of itself. All 0 where it is not jemalloc.
struct AllocatorFacts {
  uint64_t allocated = 0;  // Bytes that the program has allocated.
  uint64_t active = 0;     // Bytes of the pages that hold allocations.
  uint64_t resident = 0;   // Bytes of the pages that the allocator has from the system.
  uint64_t unused = 0;     // Bytes of resident pages without allocations, kept for reuse.
  uint64_t metadata = 0;   // Bytes of the allocator's own bookkeeping.
  // Returns the bytes that can be allocated without new pages from the kernel.
  uint64_t free() const { return resident - std::min(resident, allocated + metadata); }
};
AllocatorFacts allocator_facts();
// Returns the allocator's unused memory to the system. Any thread may call it; it takes some milliseconds per 100 MiB.
void release_unused_memory_to_os();
// From now on, each allocation of 8 MiB or more goes back to the system at the moment when it is freed.
void enable_eager_large_extent_purge();
// The kernel fills the holes of huge pages again, and the allocator never purges a page twice. This gives such pages
// back. It lasts only while huge pages are not allowed. Any thread; takes some milliseconds.
void release_refilled_pages_to_os();

}  // namespace cairn::server
