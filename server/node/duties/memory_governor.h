// Keeps a node within its memory budget (docs/operating/hardware.md). It measures the consumers that make no
// reservation, trims the log entries that replicas keep for followers, and gives the block cache what is left.
#pragma once

#include <cstdint>
#include <functional>
#include <vector>

#include "base/types.h"
#include "consensus/replicated_log.h"
#include "server/node/duties/node_part.h"

namespace cairn::server {

// Returns the bytes of the log's payloads plus the overhead of each entry.
uint64_t log_memory(const consensus::ReplicatedLog& log);

// Returns the highest cap under which the capped `sizes` add up to `total` at most. UINT64_MAX: they need no cap.
uint64_t max_min_fair_cap(std::vector<uint64_t> sizes, uint64_t total);

// Thread safety: on the range loop.
class MemoryGovernor : NodePart {
 public:
  explicit MemoryGovernor(const NodePart& part) : NodePart(part) {}

  void tick();
  // Tells the resident memory of the process, without what the allocator could give back. If this is unset, as in the
  // simulator, only the known consumers count.
  std::function<uint64_t()> process_bytes;

 private:
  void measure_storage_memory();
  void trim_logs_over_memory_share();
  void estimate_untracked_memory();
  void resize_caches_to_free_budget();
  void warn_if_exhausted();

  Instant logs_due_ = 0;
  Instant exhausted_since_ = kNever, warned_at_ = kNever;
  bool shrinks_on_ = false;  // A later iteration of the event loop calls resize_caches_to_free_budget().
};

}  // namespace cairn::server
