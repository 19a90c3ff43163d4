#include "server/node/duties/compaction_gauge.h"

#include "base/plant.h"
#include "storage/tablet/write_pacer.h"

namespace cairn::server {

void CompactionGauge::update_lag_state(Instant now, uint64_t unmerged_runs) {
  static_assert(kRunsOfLag > storage::kUnmergedRunsWithoutDelay);
  if (CAIRN_PLANTED("compaction-lag-ignored")) return;
  if (unmerged_runs > storage::kUnmergedRunsWithoutDelay) slowed_at_ = now;
  lags_ = unmerged_runs >= kRunsOfLag || (lags_ && now < slowed_at_ + kWellAfter);
}

}  // namespace cairn::server
