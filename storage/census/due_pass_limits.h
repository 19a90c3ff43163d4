// Limits how often a tablet is scanned for expiring rows. See DuePass.
#pragma once

#include <cstdint>

namespace cairn::storage {

struct DuePassLimits {
  // A scan segment may collect at least this many bytes of expired rows, to repay its setup cost.
  uint64_t leg_bytes_min = 16U << 10;
  uint64_t free_bytes = 1U << 20;  // A scan that reads at most this much is never postponed.
  // A larger scan is postponed by at most one second per this many additional bytes. It must be positive.
  uint64_t bytes_per_second = 32U << 10;
};

}  // namespace cairn::storage
