#include "server/call/cluster_wall_clock.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <utility>
#include <vector>

namespace cairn::server {
namespace {
constexpr Duration kClockReportHolds = 5 * kSecond;
// Delayed reports look like clocks that are behind. Fresh reports arrive within this time.
constexpr Duration kOutvotedAfter = 3 * kSecond;
}  // namespace

void ClusterWallClock::record_peer_time(NodeId node, uint64_t its_wall_ms, uint64_t wall_ms, Instant now) {
  reports_[node] = {distance(its_wall_ms, now), now};
  alone_ = false;
  if (!ever_confirmed_) update_from_median_clock(distance(wall_ms, now), now);
}

uint64_t ClusterWallClock::latest_peer_time_ms(Instant now) const {
  int64_t latest_ms = 0;
  for (const auto& [node, report] : reports_) {
    // Two clocks that agree with the median may differ by twice the tolerance.
    if (kept_ && report.distance <= *kept_ + 2 * kToleranceMs)
      latest_ms = std::max(latest_ms, report.distance + static_cast<int64_t>(now / kMillisecond));
  }
  return static_cast<uint64_t>(latest_ms);
}

void ClusterWallClock::update_from_median_clock(int64_t own, Instant now) {
  std::vector<int64_t> clocks{own};
  for (const auto& [node, report] : reports_) clocks.push_back(report.distance);
  std::ranges::sort(clocks);
  const int64_t middle = clocks[(clocks.size() - 1) / 2];
  const auto votes = std::ranges::count_if(clocks, [&](int64_t clock) { return agree(clock, middle); });
  const bool majority = votes > 1 && std::cmp_greater(2 * votes, clocks.size());

  int64_t kept = kept_.value_or(own);
  if (alone_ || agree(own, majority ? middle : kept)) kept = own;
  const bool contradicted = !agree(kept, middle);
  contradicted_since_ = majority && contradicted ? std::min(contradicted_since_, now) : kNever;
  // A node that has just started knows only its own clock. If the clocks disagree, it takes the earlier time, so that
  // no key expires too soon.
  const bool yields = ever_confirmed_ ? majority && now - contradicted_since_ >= kOutvotedAfter
                                      : majority || (middle < kept && middle != own);
  if (contradicted && yields) kept = middle;

  kept_ = kept;
  confirmed_ = alone_ || (majority && agree(kept, middle));
  ever_confirmed_ = ever_confirmed_ || (confirmed_ && !alone_);
}

std::optional<std::string> ClusterWallClock::tick(size_t members, uint64_t wall_ms, Instant now) {
  std::erase_if(reports_, [&](const auto& entry) { return now > entry.second.at + kClockReportHolds; });
  alone_ = members == 1 && reports_.empty();
  update_from_median_clock(distance(wall_ms, now), now);
  const auto ahead_ms = static_cast<int64_t>(wall_ms - time_ms(wall_ms, now));
  if (told_ == (ahead_ms != 0)) return std::nullopt;
  told_ = !told_;
  if (!told_) return "this node follows its clock again";
  return fmt::format("the clock of this node is {:.1f} s {} the time of the cluster, and the node does not follow it",
                     std::abs(static_cast<double>(ahead_ms)) / 1000, ahead_ms > 0 ? "ahead of" : "behind");
}

}  // namespace cairn::server
