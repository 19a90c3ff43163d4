// What eviction knows about a range that this node leads.
#pragma once

#include <cstdint>
#include <map>
#include <memory>

#include "base/clock.h"
#include "server/cluster/wire/range_sizes.h"
#include "server/replica/evaluation/expiring_keys.h"

namespace cairn::server {

struct LedRange {
  uint64_t serial = 0;  // Distinguishes this entry from an earlier one for the range, whose callbacks may still run.
  Term term = {};
  uint64_t generation = 0;
  RangeSize size = {};

  // The KeyspaceEvictor maintains these fields.
  bool measured = false;  // This leader has measured `size` at least once.
  bool measuring = false, evicting = false;
  bool needs_measuring = true;
  LogIndex measured_at = {};  // The applied index at the last measurement.
  LogIndex evicted_at = {};   // Once this index is applied, the last eviction is too.
  Instant evicting_since = 0;
  uint64_t written = 0, freed = 0;  // The bytes written and evicted that `size` does not reflect yet.

  // The VictimSearch maintains these fields, and sets `size.exhausted`.
  Instant exhausted_at = 0;                     // When a whole scan of the range last found no evictable key.
  RangeSize size_at_entry = {};                 // The size when the current scan of the range began.
  bool found = false;                           // The current scan has found a key that the policy may evict.
  std::shared_ptr<ExpiringKeys> expiring = {};  // Lists the keys with a TTL if they are rare, which saves full scans.
  uint64_t expiring_at_overflow = UINT64_MAX;   // The number of keys with a TTL when that list last grew too large.
};

using LedRanges = std::map<RangeId, LedRange>;

// Returns null if the entry with this serial number is gone, as after a change of leaders.
inline LedRange* find_led_range(LedRanges& ranges, RangeId range, uint64_t serial) {
  const auto found = ranges.find(range);
  return found != ranges.end() && found->second.serial == serial ? &found->second : nullptr;
}

}  // namespace cairn::server
