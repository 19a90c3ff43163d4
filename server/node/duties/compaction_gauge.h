// Judges whether the compactions of a node lag so far that an operator should know. Pure.
#pragma once

#include <cstdint>

#include "base/types.h"

namespace cairn::server {

// The lag begins when writes are slowed down much. It lasts until they have gone at full speed for kWellAfter, so the
// status does not change with each compaction.
class CompactionGauge {
 public:
  static constexpr uint64_t kRunsOfLag = 72;
  static constexpr Duration kWellAfter = 10 * kSecond;

  // `unmerged_runs` is the count of sorted runs from storage::WritePressure.
  void update_lag_state(Instant now, uint64_t unmerged_runs);
  bool lags() const { return lags_; }

 private:
  bool lags_ = false;
  Instant slowed_at_ = 0;
};

}  // namespace cairn::server
