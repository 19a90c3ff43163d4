#include "server/daemon/memory_trimmer.h"

#include <algorithm>
#include <utility>

#include "server/observe/process_facts.h"

namespace cairn::server {
namespace {
// Huge pages are used only with at least this memory budget, because they round each thread's and each size class's
// memory up to 2 MiB.
constexpr uint64_t kBudgetForHugePages = 512U << 20;
// Below this memory budget, large allocations are returned to the kernel at once. Otherwise several freed large values
// could stay resident between two ticks.
constexpr uint64_t kBudgetForFreedValues = 512U << 20;
constexpr uint64_t kUnusedWorthAPurge = 2U << 20;
}  // namespace

MemoryTrimmer::MemoryTrimmer(BackgroundExecutor& pool, uint64_t budget_bytes)
    : pool_(pool), budget_bytes_(budget_bytes) {
  allow_huge_pages(false);
  if (budget_bytes < kBudgetForFreedValues) enable_eager_large_extent_purge();
}

void MemoryTrimmer::allow_or_forbid_huge_pages() {
  const bool wanted = huge_pages_.wanted() && !near_budget_ && budget_bytes_ >= kBudgetForHugePages;
  if (std::exchange(has_huge_pages_, wanted) != wanted) allow_huge_pages(wanted);
}

void MemoryTrimmer::trim(Instant now) {
  const AllocatorFacts memory = allocator_facts();
  uint64_t spare = unused_bytes_ = memory.unused;
  if (huge_pages_.dispensable(memory.allocated)) {  // then the refilled pages can go too
    spare += std::max(resident_bytes(), memory.resident) - memory.resident;
  }
  const bool had_huge_pages = huge_pages_.wanted();
  const bool spared = spare_memory_.spared(spare, now);
  huge_pages_.look(memory.allocated);
  if (spared) huge_pages_.give_back(memory.allocated);
  allow_or_forbid_huge_pages();
  const bool huge_pages_ended = had_huge_pages && !huge_pages_.wanted();
  if (!spared && !huge_pages_ended) return;
  pool_.submit(JobPriority::kLow,
               [give_back = huge_pages_ended ? release_refilled_pages_to_os : release_unused_memory_to_os] {
                 give_back();
                 return false;
               });
}

uint64_t MemoryTrimmer::keep_within_budget(bool commands_wait) {
  const uint64_t resident = resident_bytes_ = resident_bytes();
  if (resident > budget_bytes_ / 2) unused_bytes_ = allocator_facts().unused;
  const bool over = resident > budget_bytes_ - budget_bytes_ / 32;
  near_budget_ = over || (near_budget_ && resident > budget_bytes_ / 4 * 3);
  allow_or_forbid_huge_pages();
  if ((over || commands_wait) && unused_bytes_ >= kUnusedWorthAPurge && !purging_->exchange(true)) {
    pool_.submit(JobPriority::kHigh, [purging = purging_] {
      release_unused_memory_to_os();
      *purging = false;
      return false;
    });
  }
  return resident - std::min(resident, unused_bytes_);
}

}  // namespace cairn::server
