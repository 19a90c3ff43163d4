#include "base/work_memory.h"

namespace cairn {

// The turn grows in steps, so that few rows have to ask the budget.
bool WorkMemory::grow() {
  const uint64_t bytes = needed();
  if (bytes <= turn_.bytes()) return true;
  growth_ = budget_.grow_turn(turn_, bytes + kUncountedBytes);
  wanted_ = bytes + bytes / 2;  // Each run gets much further than the one before, so there are few.
  return !lacks();
}

}  // namespace cairn
