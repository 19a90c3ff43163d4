// What a keyspace keeps: for how long the samples of its time series, and how much in all (docs/using/keyspaces.md).
// Pure.
#pragma once

#include <algorithm>
#include <cstdint>

#include "server/commands/rows/size_limit.h"

namespace cairn::server {

struct Retention {
  // A time window of files spans the retention divided by this number, and a block of samples spans at most that.
  static constexpr uint64_t kShares = 16;
  static constexpr uint64_t kBlockPeriodMsMax = uint64_t{2} * 60 * 60 * 1000;

  uint64_t ms = 0;  // How long samples are kept. 0: for ever.
  // Not 0 while an import writes into the keyspace (see RowView). The keyspace then keeps what has expired.
  uint64_t import = 0;
  CacheState cache = {};
  uint64_t key_window_ms = 0;  // The time window by which `twcs` groups ordinary keys. 0: it does not.

  uint64_t block_period_ms() const { return ms == 0 ? kBlockPeriodMsMax : std::min(kBlockPeriodMsMax, ms / kShares); }
  uint64_t usual_window_ms() const { return ms / kShares; }
  // Returns how often the leader of an idle range proposes an empty entry. Replicas need that, because they drop old
  // files by the time of their newest entry.
  uint64_t beat_ms() const {
    constexpr uint64_t kBeats = 64, kBeatsPerWindow = 4, kBeatMsMin = 1000, kBeatMsMax = 600'000;
    return std::clamp(ms != 0 ? ms / kBeats : key_window_ms / kBeatsPerWindow, kBeatMsMin, kBeatMsMax);
  }
};

}  // namespace cairn::server
