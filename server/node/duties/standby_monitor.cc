#include "server/node/duties/standby_monitor.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "base/plant.h"
#include "server/node/data_plane/data_plane.h"
#include "server/replica/replica.h"

namespace cairn::server {
namespace {
// Both passes visit every range, so their pauses grow with the number of ranges.
constexpr Duration kLagSamplePauseEach = 50 * kMicrosecond;
constexpr Duration kLagSummaryPause = 200 * kMillisecond, kLagSummaryPauseEach = 500 * kMicrosecond;

// The system range says where the keys of every keyspace are, so its lag counts for each standby zone. An older node
// reports that lag only for the standby of `default`, and the others would miss its report.
std::set<std::string> standbys_of_system_range(const ZoneByKeyspace& standbys, uint32_t level) {
  const bool counts_for_all = level >= kStandbyMetadataLevel && !CAIRN_PLANTED("data-overtakes-metadata");
  std::set<std::string> zones;
  for (const auto& [keyspace, zone] : standbys) {
    if (counts_for_all || is_default(keyspace)) zones.insert(zone);
  }
  return zones;
}
}  // namespace

void StandbyMonitor::tick(Instant now, const ReportOf& report_of_peer) {
  if (now < measure_at_) return;
  measure_at_ = now + data_plane_.replicas().size() * kLagSamplePauseEach;
  const bool combines = now >= combine_at_;
  if (combines) {
    combine_at_ = now + kLagSummaryPause + state_.directory.ranges().size() * kLagSummaryPauseEach;
    standby_zones_ = standby_zones_by_keyspace(state_.directory);
    system_standbys_ = standbys_of_system_range(standby_zones_, state_.directory.level());
  }
  if (standby_zones_.empty()) {
    led_.clear();
    own_ = {};
    cluster_ = {};
    return;
  }
  measure_led_ranges(now);
  if (combines) combine_reports(now, report_of_peer);
}

// Only intact voters count, because a recovery continues with no others.
LogIndex StandbyMonitor::durable_in_zone(const Replica& replica, const std::string& zone) const {
  const consensus::ReplicatedLog& core = replica.core();
  LogIndex durable;
  for (const consensus::Member& voter : core.configuration().voters) {
    const auto record = state_.directory.nodes().find(voter.node);
    if (record == state_.directory.nodes().end() || record->second.zone != zone) continue;
    if (CAIRN_PLANTED("unreachable-standby-has-no-lag") && !state_.reaches(voter.node)) return core.last_index();
    if (!state_.is_damaged(voter.node, replica.range())) durable = std::max(durable, core.durable_on(voter.node));
  }
  return durable;
}

// None: the range has no standby zone.
std::optional<LogIndex> StandbyMonitor::durable_on_standby(const Replica& replica) const {
  if (replica.range() != kSystemRange) {
    const auto zone = standby_zones_.find(replica.keyspace());
    return zone != standby_zones_.end() ? std::optional(durable_in_zone(replica, zone->second)) : std::nullopt;
  }
  std::optional<LogIndex> least;
  for (const std::string& zone : system_standbys_) {
    const LogIndex durable = durable_in_zone(replica, zone);
    least = std::min(least.value_or(durable), durable);
  }
  return least;
}

void StandbyMonitor::measure_led_ranges(Instant now) {
  own_ = {};
  auto before = std::exchange(led_, {});
  for (const auto& [id, replica] : data_plane_.replicas()) {
    const consensus::ReplicatedLog& core = replica->core();
    if (core.role() != consensus::Role::kLeader) continue;
    const std::optional<LogIndex> durable = durable_on_standby(*replica);
    if (!durable) continue;
    const std::pair leadership(id, core.term());
    led_.insert(before.extract(leadership));
    RangeStandbyLag& range = led_.try_emplace(leadership, now, core.last_index()).first->second;
    const std::optional<Duration> lag = range.sample(now, core.last_index(), *durable);
    if (!lag) continue;
    own_.ranges.push_back(id);
    own_.lag_ms = std::max<uint64_t>(own_.lag_ms, *lag / kMillisecond);
  }
}

void StandbyMonitor::combine_reports(Instant now, const ReportOf& report_of_peer) {
  std::map<RangeId, std::optional<ClusterStandbyLag::Lag>> newest;
  for (const auto& [node, record] : state_.directory.nodes()) {
    const Report report = node == state_.identity.node ? Report{&own_, now} : report_of_peer(node);
    if (report.standby == nullptr || !state_.reaches(node)) continue;
    for (const RangeId id : report.standby->ranges) {
      std::optional<ClusterStandbyLag::Lag>& lag = newest[id];
      if (!lag || lag->measured_at < report.at) lag = {report.standby->lag_ms * kMillisecond, report.at};
    }
  }
  std::vector<ClusterStandbyLag::Range> ranges;
  if (!system_standbys_.empty()) ranges.push_back({{}, {}, {}, newest[kSystemRange]});
  for (const auto& [id, row] : state_.directory.ranges()) {
    if (standby_zones_.contains(row.keyspace_id))
      ranges.push_back({row.keyspace_id, row.start_key, row.end_key, newest[id]});
  }
  worst_ = cluster_.update(now, ranges);
  state_.standby_complete_before = worst_.complete_before;
}

void StandbyMonitor::add_lag_to(HealthSummary& summary) const {
  // The system range counts as `default`, which may have no standby zone.
  const auto zone = is_default(worst_.keyspace) ? standby_zones_.begin() : standby_zones_.find(worst_.keyspace);
  if (zone == standby_zones_.end()) return;
  if (worst_.is_known) summary.standby_lag = worst_.age;
  std::string text = worst_.is_known ? fmt::format("standby zone {} is up to {:.1f} s behind", zone->second,
                                                   static_cast<double>(worst_.age) / kSecond)
                                     : fmt::format("it is not known how far standby zone {} is behind", zone->second);
  if (worst_.age < kStandbyLagWarning) {
    summary.notes.push_back(
        {"standby_zone", false, std::move(text), "Promoting it after a disaster may lose the writes of that time."});
  } else {
    summary.messages.push_back(
        {"standby_lags", false, std::move(text),
         "Promoting it now may lose the writes of that time. Check its nodes, and the link between the zones."});
  }
}

}  // namespace cairn::server
