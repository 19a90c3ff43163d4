// Gives the memory that the allocator keeps for reuse back to the system: after a while without use, and at once when
// the process comes near its budget.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>

#include "base/executor.h"
#include "server/runtime/spare_memory_purger.h"

namespace cairn::server {

// Thread safety: on the range loop.
class MemoryTrimmer {
 public:
  MemoryTrimmer(BackgroundExecutor& pool, uint64_t budget_bytes);

  void trim(Instant now);  // Call it twice a second.
  // Returns the resident memory without what the allocator could give back. Call it at every tick of the node.
  // `commands_wait` says that commands wait for memory.
  uint64_t keep_within_budget(bool commands_wait);
  uint64_t last_resident_bytes() const { return resident_bytes_; }  // As keep_within_budget() has measured it.

 private:
  void allow_or_forbid_huge_pages();

  BackgroundExecutor& pool_;
  const uint64_t budget_bytes_;
  SpareMemoryPurger spare_memory_;
  HugePages huge_pages_;
  bool has_huge_pages_ = false;
  bool near_budget_ = false;  // New huge pages would hide memory that cannot be given back.
  uint64_t resident_bytes_ = 0, unused_bytes_ = 0;
  std::shared_ptr<std::atomic<bool>> purging_ = std::make_shared<std::atomic<bool>>(false);
};

}  // namespace cairn::server
