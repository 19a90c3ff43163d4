// Measures how far a standby zone is behind. Both classes round up, and never take an unknown lag for zero. Pure.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/key_place.h"
#include "base/types.h"

namespace cairn::server {

inline constexpr Duration kStandbyLagWarning = 5 * kSecond;

// The age of the oldest entry of one leader's log that no standby replica has on disk. Entries count before they are
// committed, because some durability modes acknowledge them by then.
class RangeStandbyLag {
 public:
  RangeStandbyLag(Instant now, LogIndex last) : undated_(last), sampled_at_(now) {}

  // None: the standby lacks entries of unknown age, such as those of an earlier leader.
  std::optional<Duration> sample(Instant now, LogIndex last, LogIndex on_standby);

 private:
  struct Span {
    LogIndex last;
    Instant written_after = 0;
  };
  static constexpr size_t kSpansMax = 64;

  LogIndex undated_;  // The first span begins behind this entry.
  std::vector<Span> spans_;
  Instant sampled_at_;
};

// Combines the leaders' reports. The lag of a range without a report grows from its last known value.
class ClusterStandbyLag {
 public:
  struct Lag {
    Duration age = 0;
    Instant measured_at = 0;
    bool is_known = true;  // False: there has never been a report, and `age` says for how long.
  };
  struct Range {
    KeyspaceId keyspace;
    std::string start_key, end_key;  // Both are empty for the system range.
    std::optional<Lag> reported;
  };
  struct Worst {
    Duration age = 0;
    bool is_known = true;
    KeyspaceId keyspace;
    Instant complete_before = 0;  // The standby has all that was written earlier, in every range.
  };

  Worst update(Instant now, const std::vector<Range>& ranges);

 private:
  // Ranges are remembered by their first key, so that they keep their lag through splits and merges.
  using LagsByKey = std::map<std::pair<KeyspaceId, std::string>, Lag>;
  Lag extrapolate(Instant now, const Range& range) const;

  LagsByKey lags_;
};

}  // namespace cairn::server
