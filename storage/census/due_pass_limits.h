// When a pass for due rows is worth its cost. See DuePass.
#pragma once

#include <cstdint>

namespace cairn::storage {

struct DuePassLimits {
  uint64_t leg_bytes_min = 16U << 10;  // A leg with fewer bytes of due rows would cost more to begin than to go.
  uint64_t free_bytes = 1U << 20;      // A pass that reads no more than this never waits.
  // A longer pass waits at most a second for each so many further bytes. It is above 0.
  uint64_t bytes_per_second = 32U << 10;
};

}  // namespace cairn::storage
