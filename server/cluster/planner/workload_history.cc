#include "server/cluster/planner/workload_history.h"

#include <algorithm>
#include <ranges>
#include <utility>

namespace cairn::server {
namespace {
// Crossing commands, which use several slots, are counted over the last five seconds. Across ranges one costs about
// seven ordinary commands, while a split at most doubles the capacity. The gap between the two thresholds below
// prevents alternating splits and merges.
constexpr size_t kCrossingSeconds = 5;
constexpr uint64_t kCostlyPercent = 5;   // With this share of crossing commands, splitting a hot range gains nothing.
constexpr uint64_t kMostlyPercent = 20;  // A second with a larger share of crossing commands counts towards a merge.
constexpr uint64_t kMostlyPerSecondMin = 5;
constexpr ptrdiff_t kMostlySecondsMin = 3;
// A merge that comes later than this is not attributed to crossing commands.
constexpr Duration kMergeTakesAtMost = 15 * kSecond;

// A queue whose script is too large for a transaction stands still, so it has too few commands to cause a merge. The
// refusal itself counts for this long, which covers the pause between two attempts of a worker.
constexpr Duration kRefusalCountsFor = 60 * kSecond;

// Writes are steady if nearly each of the last thirty seconds had so many that they can share log entries.
constexpr size_t kHistorySeconds = 30;
constexpr ptrdiff_t kSteadySecondsMin = 25;
constexpr uint64_t kSteadyWritesMin = 1000;

// Leaders gather at this share of crossing commands, and stay together down to kCostlyPercent.
constexpr uint64_t kFrequentPercent = 10;
}  // namespace

void WorkloadHistory::record_traffic_sample(const std::map<KeyspaceId, Second>& seconds, Instant now) {
  std::erase_if(histories_, [&](const auto& entry) { return !seconds.contains(entry.first); });
  for (const auto& [keyspace, second] : seconds)
    add_sample_to_history(histories_.try_emplace(keyspace, History{.began = now, .calm_since = now}).first->second,
                          second, now);
}

void WorkloadHistory::note_refused_transaction(KeyspaceId keyspace, Instant now) {
  const auto found = histories_.find(keyspace);
  if (found != histories_.end()) found->second.refused_at = found->second.crossed_at = now;
}

void WorkloadHistory::add_sample_to_history(History& history, const Second& second, Instant now) {
  history.seconds.push_front({second.load, second.mix.writes, second.mix.crossing});
  if (history.seconds.size() > kHistorySeconds) history.seconds.pop_back();
  uint64_t load = 0, crossing = 0;
  for (const Counts& counts : history.seconds | std::views::take(kCrossingSeconds)) {
    load += counts.load;
    crossing += counts.crossing;
  }
  if (crossing > kCrossingSeconds || second.mix.too_large) history.crossed_at = now;
  if (crossing > kCrossingSeconds && 100 * crossing >= kCostlyPercent * load) history.costly_at = now;
  track_bursts(history, crossing != 0 && 100 * crossing >= kCostlyPercent * load, now);
  if (second.mix.too_large) history.too_large_at = now;
  if (second.mix.crossing > 0 || second.mix.too_large) history.prefix = second.mix.prefix;

  if (is_mostly_multi_slot(history)) history.mostly_crossed_at = now;
  const size_t before = std::exchange(history.ranges, second.ranges);
  history.has_split = history.has_split || (before != 0 && second.ranges > before);
  if (second.ranges < before && history.has_split && history.mostly_crossed_at &&
      now < *history.mostly_crossed_at + kMergeTakesAtMost) {
    history.split_undone_at = now;
    history.undone_load = std::ranges::max(history.seconds, {}, &Counts::load).load;
  }
  // A split can multiply the multi-range commands, for example when workers block on several queues. While the load
  // stays similar, remember that the last split was undone, because the next one would be too.
  if (history.split_undone_at && crossing > kCrossingSeconds && load <= 2 * kCrossingSeconds * history.undone_load)
    history.split_undone_at = now;
}

bool WorkloadHistory::is_mostly_multi_slot(const History& history) {
  const auto speaks_for_merge = [](const Counts& second) {
    return second.crossing >= kMostlyPerSecondMin && 100 * second.crossing > kMostlyPercent * second.load;
  };
  return std::ranges::count_if(history.seconds | std::views::take(kCrossingSeconds), speaks_for_merge) >=
         kMostlySecondsMin;
}

size_t WorkloadHistory::count_seconds_of_frequent_crossing(const History& history, size_t newest_seconds) {
  const auto is_frequent = [](const Counts& second) {
    return second.crossing >= kMostlyPerSecondMin && 100 * second.crossing >= kFrequentPercent * second.load;
  };
  return static_cast<size_t>(std::ranges::count_if(history.seconds | std::views::take(newest_seconds), is_frequent));
}

void WorkloadHistory::track_bursts(History& history, bool is_crossing_costly, Instant now) {
  const bool is_burst = count_seconds_of_frequent_crossing(history, kCrossingSeconds) >= kMostlySecondsMin;
  if (is_burst) history.burst_at = now;
  if (is_burst || is_crossing_costly) {
    history.calm_since = now;
    history.calm_seconds = 0;
  } else if (history.seconds.front().load >= kMostlyPerSecondMin) {
    ++history.calm_seconds;
    history.earlier_burst_at = history.burst_at;
  }
}

bool WorkloadHistory::wants_leaders_together(KeyspaceId keyspace, bool are_together,
                                             const config::NodeSettings& settings, Instant now) const {
  const auto found = histories_.find(keyspace);
  if (found == histories_.end()) return are_together;
  const History& history = found->second;
  // An idle keyspace gains nothing from spreading its leaders, so it waits longer.
  if (are_together) {
    return history.calm_seconds < settings.follow_clients_time / kSecond &&
           now < history.calm_since + std::max(settings.settle_time, settings.follow_clients_time);
  }
  if (count_seconds_of_frequent_crossing(history, kCrossingSeconds) < kMostlySecondsMin) return false;
  // Short bursts that recur would move the leaders back and forth. So after a recent one, a burst has to last.
  const bool recurs = history.earlier_burst_at && now < *history.earlier_burst_at + settings.settle_time;
  return !recurs || count_seconds_of_frequent_crossing(history, kHistorySeconds) >= kSteadySecondsMin;
}

WorkloadHistory::Verdict WorkloadHistory::classify_workload(KeyspaceId keyspace, bool known_as_multi_slot,
                                                            const config::NodeSettings& settings, Instant now) const {
  const auto found = histories_.find(keyspace);
  if (found == histories_.end()) return {.traffic = {.crosses = known_as_multi_slot}};
  const History& history = found->second;
  const auto within = [now](std::optional<Instant> at, Duration time) {
    return at && now < *at + std::max<Duration>(time, kCrossingSeconds * kSecond);
  };
  const auto writes = [](const Counts& second) { return second.writes >= kSteadyWritesMin; };
  return {
      .traffic = {.crosses = within(history.crossed_at, settings.settle_time) ||
                             (known_as_multi_slot && within(history.began, settings.settle_time)),
                  .split_is_costly = within(history.costly_at, settings.split_load_time) ||
                                     within(history.split_undone_at, settings.settle_time),
                  .mostly_crosses = is_mostly_multi_slot(history) || within(history.refused_at, kRefusalCountsFor),
                  .steady_writes = std::ranges::count_if(history.seconds, writes) >= kSteadySecondsMin,
                  .peak_load = std::ranges::max(history.seconds, {}, &Counts::load).load,
                  .keeps_crossing = count_seconds_of_frequent_crossing(history, kHistorySeconds) >= kSteadySecondsMin},
      .too_large = within(history.too_large_at, settings.settle_time),
      .prefix = history.prefix};
}

}  // namespace cairn::server
