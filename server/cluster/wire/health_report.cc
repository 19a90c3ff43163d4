#include "server/cluster/wire/health_report.h"

#include <algorithm>

#include "base/fields.h"
#include "server/cluster/wire/peer_frames.h"

namespace cairn::server {
namespace {

constexpr uint64_t kRangesMax = 1u << 17;  // The limit of range ids in one report.
constexpr size_t kBytesMax = 1u << 20;
constexpr size_t kVersionMax = 64;
// These mark the optional parts. NodeFacts, which may come at the same position, begin with none of them.
constexpr uint8_t kFeedsFollow = 0xff, kWaitsFollow = 0xfe, kStandbyFollows = 0xfd;
constexpr uint8_t kRoomFollows = 0xf0, kConfigFollows = 0xf1;
constexpr uint8_t kCertificateExpired = 1;
constexpr uint8_t kNoRoom = 1, kDraining = 2, kLogFull = 4, kCertificateEnds = 128;
constexpr unsigned kPaceShift = 3, kPaceMask = 3, kPeerStepShift = 5, kPeerStepMask = 3;

// Run-length encodes the differences between ascending ids. Ranges are placed round-robin, so the differences repeat.
void range_id_runs(FieldWriter& io, const std::vector<RangeId>& ranges, uint64_t& /*remaining_id_budget*/) {
  std::vector<std::pair<uint64_t, uint64_t>> runs;  // Each run is a difference and its count.
  uint64_t last = 0;
  for (const RangeId range : ranges) {
    const uint64_t distance = range.value - last;
    last = range.value;
    if (runs.empty() || runs.back().first != distance) runs.emplace_back(distance, 0);
    ++runs.back().second;
  }
  io(runs);
}

void range_id_runs(FieldReader& io, std::vector<RangeId>& ranges, uint64_t& remaining_id_budget) {
  std::vector<std::pair<uint64_t, uint64_t>> runs;
  io(runs);
  uint64_t last = 0;
  for (const auto& [distance, times] : runs) {
    const bool ascends = distance > 0 || (ranges.empty() && times == 1);
    if (!ascends || times > remaining_id_budget || distance > (~uint64_t{0} - last) / std::max<uint64_t>(times, 1))
      return io.require(false);
    remaining_id_budget -= times;
    for (uint64_t i = 0; i < times; ++i) ranges.push_back({last += distance});
  }
}

void replica_state_field(auto& io, ReplicaCondition& state) {
  io(as_fixed(state));
  if (io.kReads && state > ReplicaCondition::kHalted) state = ReplicaCondition::kOther;
}

void health_flags_field(auto& io, HealthReport& report) {
  auto flags = static_cast<uint8_t>((report.has_room ? 0 : kNoRoom) | (report.draining ? kDraining : 0) |
                                    (report.log_full ? kLogFull : 0) | static_cast<uint8_t>(report.disk) << kPaceShift |
                                    static_cast<uint8_t>(report.tls.peer_step) << kPeerStepShift |
                                    (report.tls.certificate_ends ? kCertificateEnds : 0));
  io(as_fixed(flags));
  if (!io.kReads) return;
  report.has_room = (flags & kNoRoom) == 0;
  report.draining = (flags & kDraining) != 0;
  report.log_full = (flags & kLogFull) != 0;
  report.disk = static_cast<DiskPace>(flags >> kPaceShift & kPaceMask);
  report.tls = {static_cast<config::PeerTls>(flags >> kPeerStepShift & kPeerStepMask), (flags & kCertificateEnds) != 0};
}

// Each optional part is written if it or a later one is there.
void node_statistics_fields(auto& io, NodeFacts& facts, bool& certificate_expired) {
  io(facts.version, facts.uptime_s, facts.commands_per_s, facts.memory_bytes, facts.disk_bytes, facts.disk_free_bytes,
     facts.disk_size_bytes);
  if (io.kReads) facts.version = facts.version.substr(0, kVersionMax);
  io(facts.level);
  const bool has_users = facts.users.version != 0;
  if (!io.continues(facts.transactions || has_users || facts.load)) return;
  io(as_present(facts.transactions));
  if (!io.continues(has_users || facts.load)) return;
  bool users_are_stale = has_users && facts.users.stale;
  io(facts.users.version, as_fixed(users_are_stale));
  if (io.kReads) facts.users.stale = users_are_stale;
  if (!io.continues(facts.load.has_value())) return;
  io(as_present(facts.load));
  if (!io.continues(facts.disk.has_value())) return;
  io(as_present(facts.disk));
  if (!io.continues(facts.table_indexes || facts.compactions_lag || certificate_expired)) return;
  io(as_present(facts.table_indexes));
  if (io.kReads && facts.table_indexes == TableIndexFacts()) facts.table_indexes.reset();
  io(as_fixed(facts.compactions_lag));
  if (io.marked(kCertificateExpired, certificate_expired) && io.kReads) certificate_expired = true;
}

}  // namespace

void HealthReport::Feed::join(std::vector<Feed>& all) const {
  const auto known = std::ranges::find(all, keyspace, &Feed::keyspace);
  if (known == all.end()) return all.push_back(*this);
  *known = {keyspace,
            std::max(known->lag_ms, lag_ms),
            std::max(known->bytes, bytes),
            known->lags || lags,
            known->has_dropped || has_dropped,
            known->trouble.empty() ? trouble : known->trouble};
}

void fields(auto& io, TransactionFacts::HotLock& lock) { io(lock.keyspace, lock.key, lock.waits); }
void fields(auto& io, TransactionFacts& f) {
  io(f.committed, f.read, f.failed, f.commits, f.retries, f.settled, f.lock_waits, f.intents, f.decisions,
     f.oldest_intent_ms, f.durations, f.hot_locks);
  if (io.kReads) f.hot_locks.resize(std::min(f.hot_locks.size(), TransactionFacts::kHotLocksMax));
}
void fields(auto& io, LoadFacts& f) {
  io(f.incarnation, f.uptime_ms, f.commands, f.log_syncs, f.busy_us, f.connections, f.reads, f.writes);
}
void fields(auto& io, DiskFacts& f) { io(f.room_bytes, f.scale_bytes, as_fixed(f.largest), f.largest_bytes); }
void fields(auto& io, TableIndexFacts& f) { io(f.all_bytes, f.least_bytes, f.bytes_max); }
void fields(auto& io, HealthReport::Replica& copy) {
  io(copy.node);
  replica_state_field(io, copy.state);
}
void fields(auto& io, HealthReport::Lag& lag) { io(lag.node, lag.entries, lag.ms); }
void fields(auto& io, HealthReport::Feed& f) {
  io(f.keyspace, f.lag_ms, f.bytes, as_fixed(f.lags), as_fixed(f.has_dropped), f.trouble);
}
void fields(auto& io, HealthReport::Wait& wait) { io(wait.range, wait.source); }
void fields(auto& io, OwnSetting& setting) { io(setting.key, setting.value, setting.origin); }
void fields(auto& io, ConfigFacts& f) {
  io(f.own_settings, as_fixed(f.clients_need_login), as_fixed(f.peers_need_secret), f.generated.id, f.generated.holders,
     f.generated.secret, as_fixed(f.has_admin_token));
}

void fields(auto& io, HealthReport& report) {
  io.constant(FrameKind::kHealth);
  health_flags_field(io, report);
  io(report.wall_ms);
  uint64_t own_ids_left = kRangesMax, standby_ids_left = kRangesMax;
  io.list(report.led, [&](HealthReport::Group& group) {
    io(group.copies);
    range_id_runs(io, group.ranges, own_ids_left);
  });
  io(report.lags);
  io.list(report.unhealthy, [&](HealthReport::UnhealthyReplicas& part) {
    replica_state_field(io, part.state);
    range_id_runs(io, part.ranges, own_ids_left);
  });
  if (io.marked(kFeedsFollow, !report.feeds.empty())) io(report.feeds);
  if (io.marked(kWaitsFollow, !report.waits.empty())) io(report.waits);
  if (io.marked(kStandbyFollows, !report.standby.ranges.empty())) {
    io(report.standby.lag_ms);
    range_id_runs(io, report.standby.ranges, standby_ids_left);
  }
  if (io.marked(kRoomFollows, report.room.has_value())) {
    if (io.kReads) report.room.emplace();
    io(report.room->writes, report.room->deletions);
  }
  if (io.marked(kConfigFollows, report.config.has_value())) io(as_present(report.config));
  if (!io.continues(report.facts.has_value())) return;
  if (io.kReads) report.facts.emplace();
  node_statistics_fields(io, *report.facts, report.tls.client_certificate_expired);
  io.ignore_rest();
}
std::string HealthReport::encode() const { return to_bytes(*this); }
std::optional<HealthReport> HealthReport::decode(std::string_view frame) {
  return frame.size() <= kBytesMax ? from_bytes<HealthReport>(frame) : std::nullopt;
}

}  // namespace cairn::server
