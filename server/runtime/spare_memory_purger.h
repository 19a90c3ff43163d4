// Memory that the allocator keeps for reuse, and gives back to the system once nothing has used it for a while.
#pragma once

#include <algorithm>
#include <cstdint>
#include <utility>

#include "base/types.h"

namespace cairn::server {

// When it is worth it. Pure.
class SpareMemoryPurger {
 public:
  static constexpr Duration kPeriod = 10 * kSecond;
  static constexpr uint64_t kKept = 32u << 20;

  // `free_bytes`: kept for reuse at the moment. True: more than kKept of it was free during all of the last period.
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

// Whether huge pages pay (server/main.cc asks for them). In a node without data, a few bytes would take 2 MiB each; and
// what is given back of such a page, the kernel fills up again in time. Pure.
class HugePages {
 public:
  static constexpr uint64_t kFrom = 32u << 20, kBelow = 24u << 20;
  static constexpr uint64_t kSmall = 64u << 20;

  // `allocated`: memory in use. True: wanted() has changed.
  bool look(uint64_t allocated) {
    const bool before = wanted_;
    wanted_ = allocated >= (wanted_ ? kBelow : from_);
    return wanted_ != before;
  }
  // Memory is about to be given back. A small node does without them until it has grown by kFrom.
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
// For the whole process, from now on. Nothing where the allocator is not jemalloc.
void allow_huge_pages(bool allowed);

// What the allocator says of itself. All 0 where it is not jemalloc.
struct AllocatorFacts {
  uint64_t allocated = 0;  // to the program
  uint64_t active = 0;     // pages with such memory
  uint64_t resident = 0;   // pages that it has from the system
  uint64_t unused = 0;     // of these, pages without any: kept for reuse
  uint64_t metadata = 0;   // its own
  // What the program could have without asking the system.
  uint64_t free() const { return resident - std::min(resident, allocated + metadata); }
};
AllocatorFacts allocator_facts();
// Any thread; takes some milliseconds for each 100 MiB.
void give_memory_back();
// The kernel fills the holes of huge pages again, and the allocator never purges a page twice. This gives such pages
// back. It lasts only while huge pages are not allowed. Any thread; takes some milliseconds.
void give_refilled_pages_back();

}  // namespace cairn::server
