#include "server/node/duties/standby_monitor.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "base/plant.h"
#include "server/cluster/zones/two_zones.h"
#include "server/node/data_plane/data_plane.h"
#include "server/replica/replica.h"

namespace cairn::server {
namespace {
// Both passes visit every range, so their pauses grow with the number of ranges.
constexpr Duration kLagSamplePauseEach = 50 * kMicrosecond;
constexpr Duration kLagSummaryPause = 200 * kMillisecond, kLagSummaryPauseEach = 500 * kMicrosecond;

std::map<KeyspaceId, std::string> standby_zones_by_keyspace(const Directory& directory) {
  const TwoZones zones(directory);
  std::map<KeyspaceId, std::string> found;
  for (const auto& [id, record] : directory.keyspaces()) {
    if (sharding::ZoneQuotas quotas = zones.quotas(id); quotas.applies()) found[id] = std::move(quotas.standby);
  }
  return found;
}
}  // namespace

void StandbyMonitor::tick(Instant now, const ReportOf& report_of_peer) {
  if (now < measure_at_) return;
  measure_at_ = now + data_plane_.replicas().size() * kLagSamplePauseEach;
  const bool combines = now >= combine_at_;
  if (combines) {
    combine_at_ = now + kLagSummaryPause + state_.directory.ranges().size() * kLagSummaryPauseEach;
    standby_zones_ = standby_zones_by_keyspace(state_.directory);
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

void StandbyMonitor::measure_led_ranges(Instant now) {
  own_ = {};
  auto before = std::exchange(led_, {});
  for (const auto& [id, replica] : data_plane_.replicas()) {
    const consensus::ReplicatedLog& core = replica->core();
    if (core.role() != consensus::Role::kLeader) continue;
    const auto zone = standby_zones_.find(id == kSystemRange ? KeyspaceId{} : replica->keyspace());
    if (zone == standby_zones_.end()) continue;
    const std::pair leadership(id, core.term());
    led_.insert(before.extract(leadership));
    RangeStandbyLag& range = led_.try_emplace(leadership, now, core.last_index()).first->second;
    const std::optional<Duration> lag = range.sample(now, core.last_index(), durable_in_zone(*replica, zone->second));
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
  if (standby_zones_.contains({})) ranges.push_back({{}, {}, {}, newest[kSystemRange]});
  for (const auto& [id, row] : state_.directory.ranges()) {
    if (standby_zones_.contains(row.keyspace_id))
      ranges.push_back({row.keyspace_id, row.start_key, row.end_key, newest[id]});
  }
  worst_ = cluster_.update(now, ranges);
  state_.standby_complete_before = worst_.complete_before;
}

void StandbyMonitor::add_lag_to(HealthSummary& summary) const {
  const auto zone = standby_zones_.find(worst_.keyspace);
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
