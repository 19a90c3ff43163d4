#include "server/cluster/zones/standby_lag.h"

#include <algorithm>
#include <iterator>

namespace cairn::server {

std::optional<Duration> RangeStandbyLag::sample(Instant now, LogIndex last, LogIndex on_standby) {
  if (spans_.size() == kSpansMax) {
    // The two neighbours that cover the shortest time become one.
    const auto length = [&](size_t i) { return spans_[i + 2].written_after - spans_[i].written_after; };
    size_t shortest = 0;
    for (size_t i = 1; i + 2 < spans_.size(); ++i) {
      if (length(i) < length(shortest)) shortest = i;
    }
    spans_[shortest].last = spans_[shortest + 1].last;
    spans_.erase(spans_.begin() + static_cast<ptrdiff_t>(shortest + 1));
  }
  if (last > (spans_.empty() ? undated_ : spans_.back().last)) spans_.push_back({last, sampled_at_});
  sampled_at_ = now;
  const auto missing = std::ranges::upper_bound(spans_, on_standby, {}, &Span::last);
  if (missing != spans_.begin()) undated_ = std::prev(missing)->last;
  spans_.erase(spans_.begin(), missing);
  if (on_standby < undated_ || on_standby.value == 0) return std::nullopt;
  return spans_.empty() ? 0 : now - spans_.front().written_after;
}

ClusterStandbyLag::Lag ClusterStandbyLag::extrapolate(Instant now, const Range& range) const {
  auto at = lags_.upper_bound({range.keyspace, range.start_key});
  if (at == lags_.begin() || std::prev(at)->first.first != range.keyspace) return {0, now, false};
  Lag lag{0, now, true};
  const auto add = [&](const Lag& earlier) {
    lag.age = std::max(lag.age, earlier.age + (now - std::min(now, earlier.measured_at)));
    lag.is_known = lag.is_known && earlier.is_known;
  };
  add(std::prev(at)->second);
  for (; at != lags_.end() && at->first.first == range.keyspace && at->first.second < range.end_key; ++at)
    add(at->second);
  return lag;
}

ClusterStandbyLag::Worst ClusterStandbyLag::update(Instant now, const std::vector<Range>& ranges) {
  LagsByKey lags;
  Worst worst;
  Instant complete_before = now;
  for (const Range& range : ranges) {
    const Lag lag = range.reported ? *range.reported : extrapolate(now, range);
    if (lags.empty() || lag.age > worst.age) worst = {lag.age, worst.is_known, range.keyspace};
    worst.is_known = worst.is_known && lag.is_known;
    const Instant up_to = lag.is_known ? lag.measured_at - std::min(lag.measured_at, lag.age) : 0;
    complete_before = std::min(complete_before, up_to);
    lags[{range.keyspace, range.start_key}] = lag;
  }
  lags_ = std::move(lags);
  worst.complete_before = complete_before;
  return worst;
}

}  // namespace cairn::server
