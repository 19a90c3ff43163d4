// One measurement of a time series.
#pragma once

#include <bit>
#include <cstdint>
#include <limits>
#include <vector>

namespace cairn::server::series {

inline constexpr uint64_t kTimeMax = std::numeric_limits<int64_t>::max();

struct Sample {
  uint64_t ms = 0;  // The Unix time of the sample, at most kTimeMax.
  double value = 0;

  uint64_t bits() const { return std::bit_cast<uint64_t>(value); }
  // Values are compared by their bits, so a NaN equals itself and 0 differs from -0.
  friend bool operator==(const Sample& a, const Sample& b) { return a.ms == b.ms && a.bits() == b.bits(); }
};
using Samples = std::vector<Sample>;

}  // namespace cairn::server::series
