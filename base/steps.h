// Counts work without a clock, for `cairn-bench growth`. Nothing in the server reads the count.
#pragma once

#include <cstdint>

namespace cairn {

inline uint64_t& steps_of_thread() {
  static constinit thread_local uint64_t steps = 0;
  return steps;
}
// Counts one visit of a row, whether the row is live, deleted or cached.
inline void count_step() { ++steps_of_thread(); }

}  // namespace cairn
