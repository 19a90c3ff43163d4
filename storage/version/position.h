// Where a tablet stands in its group's log.
#pragma once

#include <cstdint>

#include "base/types.h"

namespace cairn::storage {

// Stored with every flush; travels with snapshots.
struct AppliedPosition {
  LogIndex index;
  Term term;
  uint64_t time_ms = 0;          // leader-stamped time of the newest entry; decreases only when it was far ahead
  uint64_t version_counter = 0;  // counter for versions of collections (part of the replicated state)
  friend bool operator==(const AppliedPosition&, const AppliedPosition&) = default;
};

}  // namespace cairn::storage
