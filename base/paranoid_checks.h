// Checks of invariants that cost too much for a node in production. The simulator switches them on.
#pragma once

#include <atomic>

#include "base/assert.h"

namespace cairn {

// It holds for the whole process. A check changes nothing, so a run takes the same course with and without them.
inline std::atomic<bool> paranoid_checks = false;

// `check` returns the broken invariant, or null.
void assert_if_paranoid(const auto& check) {
  if (!paranoid_checks.load(std::memory_order_relaxed)) return;
  const char* const violation = check();
  CAIRN_ASSERT_MSG(violation == nullptr, violation);
}

}  // namespace cairn
