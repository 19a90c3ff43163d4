#include "base/work_memory.h"

namespace cairn {

// Reserves more than is needed now, so that most rows need no call to the shared budget.
bool WorkMemory::try_grow_reservation() {
  const uint64_t bytes = needed();
  if (bytes <= turn_.bytes()) return true;
  growth_ = budget_.grow_command_reservation(turn_, bytes + kUncountedBytes);
  wanted_ = bytes + bytes / 2;  // Growing by half keeps the number of retries small.
  return !lacks();
}

}  // namespace cairn
