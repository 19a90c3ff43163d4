#include "server/node/duties/node_health_monitor.h"

#include <algorithm>

#include "server/node/data_plane/data_plane.h"
#include "server/ranges/retained_copies.h"
#include "server/replica/commit/feed_queue.h"
#include "server/replica/commit/needed_copies.h"
#include "server/replica/replica.h"
#include "storage/log/shared_log.h"
#include "storage/tablet/tablet_store.h"

namespace cairn::server {
namespace {
constexpr Duration kReportEvery = kSecond;
constexpr Duration kChangeEvery = 200 * kMillisecond;
constexpr size_t kReplicasATick = 1000;
// An idle node waits this long per replica between two surveys.
constexpr Duration kIdleSurveyEach = 20 * kMillisecond;
constexpr Duration kLagAfter = 3 * kSecond;  // A replica lags if it has lacked a log entry for this long.
constexpr Duration kSummaryGood = 100 * kMillisecond;
constexpr size_t kClockSamples = 5;
// How long the disk counts as full after a failed write. It exceeds a tablet's retry interval.
constexpr Duration kRoomSettles = 6 * kSecond;
// How long a changed report is repeated to all peers. Frames may be lost, and peers notice a change at different times.
constexpr Duration kNewsRepeatedFor = 4 * kSecond;
// After this many missed reports, an idle peer's last report is no longer extended.
constexpr uint64_t kMissedTurnsMax = 2;

bool has_only_healthy_replicas(const HealthReport::Group& group) {
  return std::ranges::all_of(group.copies, [](const auto& copy) { return copy.state == ReplicaCondition::kWhole; });
}

bool is_healthy_report(const HealthReport& report) {
  return report.has_room && !report.log_full && !report.draining && report.disk == DiskPace::kFine &&
         report.lags.empty() && report.unhealthy.empty() && report.feeds.empty() &&
         !(report.facts && report.facts->compactions_lag) && std::ranges::all_of(report.led, has_only_healthy_replicas);
}
}  // namespace

void NodeHealthMonitor::tick(Instant now) {
  if (state_.identity.node.value == 0) return;
  compactions_.update_lag_state(now, data_plane_.store().write_pressure().unmerged_runs);
  track_reachability_and_slow_disks(now);
  extend_peer_report_validity(now);
  update_disk_full_state(now);
  standby_.tick(now, [this](NodeId node) {
    const Peer* peer = peer_with_valid_report(node);
    return peer != nullptr ? StandbyMonitor::Report{&peer->report.standby, peer->reported_at}
                           : StandbyMonitor::Report();
  });
  if (!survey_ && now >= (needs_early_report() ? own_at_ + kChangeEvery : next_survey_)) {
    can_resend_last_report(now) ? broadcast_report(now) : begin_replica_survey(now);
  }
  if (survey_) survey_next_replicas(now);
}

std::set<RangeId> NodeHealthMonitor::ranges_with_damaged_replicas() const {
  std::set<RangeId> ranges;
  const auto add = [&](const HealthReport& report) {
    for (const auto& part : report.unhealthy) {
      if (part.state == ReplicaCondition::kDamaged) ranges.insert(part.ranges.begin(), part.ranges.end());
    }
  };
  add(own_);
  for (const auto& [node, peer] : peers_) {
    if (state_.peer(node).reachable) add(peer.report);
  }
  return ranges;
}

// Whether to report early, because peers need to know quickly who leads and who can accept leadership.
bool NodeHealthMonitor::needs_early_report() const {
  return own_.has_room == state_.full.own || own_.log_full != lacks_space_for_log_entries() ||
         own_.draining != state_.draining || own_.disk != disk_speed_class(state_.identity.node) ||
         own_leaderships_ != topology_change_count();
}

// Returns a counter that changes when a local range changes its leader or members, or a node comes or goes.
uint64_t NodeHealthMonitor::topology_change_count() const { return hearings_ + data_plane_.status_changes(); }

bool NodeHealthMonitor::lacks_space_for_log_entries() const {
  return state_.full.account || !data_plane_.log().has_room();
}

// After a write has failed for lack of space, the disk counts as full for a while, because the retry may fail too.
// DiskAccount has its own hysteresis and needs no such delay.
void NodeHealthMonitor::update_disk_full_state(Instant now) {
  if (!data_plane_.log().has_room() || !data_plane_.store().has_room()) room_at_ = now + kRoomSettles;
  state_.full.own = state_.full.account || now < room_at_;
  state_.full.any_log = std::ranges::any_of(peers_, [](const auto& peer) { return peer.second.report.log_full; });
}

void NodeHealthMonitor::track_reachability_and_slow_disks(Instant now) {
  for (const auto& [id, record] : state_.directory.nodes()) {
    const Heard heard{state_.reaches(id), state_.peer(id).incarnation};
    const auto [at, fresh] = heard_.try_emplace(id, heard, now);
    if (!fresh && at->second.first != heard) {
      at->second = {heard, now};
      ++hearings_;
      summary_.reset();
    }
    // Delayed reports make the peer's clock seem behind. So drop all its samples, including those from before the link
    // was found slow.
    if (const auto peer = peers_.find(id); peer != peers_.end() && state_.is_slow(state_.identity.node, id))
      peer->second.clocks.clear();
    const bool slow_disk = disk_speed_class(id) >= DiskPace::kSlow;
    slow_disk ? void(state_.slow_disks.insert(id)) : void(state_.slow_disks.erase(id));
  }
  const auto& ranges = state_.directory.ranges();
  const RangeId newest = ranges.empty() ? RangeId{} : ranges.rbegin()->first;
  if (std::exchange(newest_range_, newest) != newest || settled_at_ == 0) {
    settled_at_ = now + kReportGood;
  }
}

// ---- this node's report ----

// Whether the last report can be sent again without a new survey. That saves CPU on a node with thousands of idle
// replicas.
bool NodeHealthMonitor::can_resend_last_report(Instant now) const {
  return now < surveyed_at_ + data_plane_.replicas().size() * kIdleSurveyEach && !needs_early_report() &&
         log_end() == surveyed_log_ && marks_.empty() && pauses_.empty() && own_.unhealthy.empty() &&
         own_.feeds.empty() && std::ranges::all_of(own_.led, has_only_healthy_replicas);
}

uint64_t NodeHealthMonitor::log_end() const { return data_plane_.log().end().value; }

void NodeHealthMonitor::begin_replica_survey(Instant now) {
  survey_.emplace();
  surveyed_at_ = now;
  surveyed_log_ = log_end();
  // Read the counter now: a survey takes several ticks, and misses changes to replicas that it has already visited.
  own_leaderships_ = topology_change_count();
}

void NodeHealthMonitor::survey_next_replicas(Instant now) {
  auto at = data_plane_.replicas().lower_bound(survey_->next);
  for (size_t seen = 0; at != data_plane_.replicas().end() && seen < kReplicasATick; ++at, ++seen)
    record_replica_health(*at->second, now);
  if (at == data_plane_.replicas().end()) return finish_survey_and_broadcast(now);
  survey_->next = at->first;
}

void NodeHealthMonitor::record_replica_health(const Replica& replica, Instant now) {
  const RangeId range = replica.range();
  const consensus::ReplicatedLog& core = replica.core();
  if (is_leader_paused_too_long(replica, now)) survey_->unhealthy[ReplicaCondition::kHalted].push_back(range);
  if (core.suspect() || core.damaged()) {
    survey_->unhealthy[ReplicaCondition::kDamaged].push_back(range);
  } else if (!replica.writable()) {
    survey_->unhealthy[ReplicaCondition::kReadOnly].push_back(range);
  }
  if (core.role() != consensus::Role::kLeader) return;
  if (const FeedQueue* queue = replica.backlog().feed) {
    const FeedQueue::Facts feed = queue->lag_and_error_status();
    if (feed.lag_ms != 0 || feed.has_dropped || !feed.trouble.empty()) {
      HealthReport::Feed{replica.shape().keyspace, feed.lag_ms, feed.bytes, feed.lags, feed.has_dropped, feed.trouble}
          .join(survey_->feeds);
    }
  }
  if (replica.convergent()) {
    const NodeId source = data_plane_.convergent().awaited_unreachable_source(range);
    if (source.value != 0) survey_->waits.push_back({range, source});
    return survey_->led[data_plane_.convergent().replica_health(range)].push_back(range);
  }
  const consensus::Status status = core.status();
  std::vector<HealthReport::Replica> copies;
  for (const consensus::Member& voter : status.configuration.voters) {
    const auto peer =
        std::ranges::find(status.peers, voter.node, [](const consensus::PeerStatus& p) { return p.member.node; });
    ReplicaCondition state = ReplicaCondition::kWhole;
    if (peer != status.peers.end()) {
      state = peer->snapshotting ? ReplicaCondition::kSnapshot
                                 : track_follower_lag(replica, voter.node, peer->match, status.last_index, now);
      if (state == ReplicaCondition::kWhole && (peer->probing || peer->suspect)) state = ReplicaCondition::kLagging;
      if (!state_.peer(voter.node).reachable) state = ReplicaCondition::kUnreachable;
    }
    copies.push_back({voter.node, state});
  }
  survey_->led[std::move(copies)].push_back(range);
}

// Uses the same test as the router, Replica::leads(), so it detects every reason why an elected leader takes no
// commands.
bool NodeHealthMonitor::is_leader_paused_too_long(const Replica& replica, Instant now) {
  if (replica.core().role() != consensus::Role::kLeader || replica.leads()) return false;
  Pause pause{replica.shape().generation, replica.shape().serial, now};
  const auto known = pauses_.find(replica.range());
  if (known != pauses_.end() && known->second.generation == pause.generation && known->second.serial == pause.serial)
    pause = known->second;
  survey_->pauses[replica.range()] = pause;
  return now >= pause.since + kReportGood;
}

// Some entries are always in flight. So a replica lags only if it still lacks an entry that was the newest some seconds
// ago.
ReplicaCondition NodeHealthMonitor::track_follower_lag(const Replica& replica, NodeId node, LogIndex match,
                                                       LogIndex last, Instant now) {
  if (match >= last) return ReplicaCondition::kWhole;
  const std::pair key{replica.range(), node};
  const auto known = marks_.find(key);
  const bool same = known != marks_.end() && match < known->second.entry;
  const Mark mark = same ? known->second : Mark{last, now};
  survey_->marks[key] = mark;
  if (now < mark.since + kLagAfter) return ReplicaCondition::kWhole;
  HealthReport::Lag& lag = survey_->lags[node];
  lag = {node, std::max(lag.entries, last.value - match.value),
         std::max<uint64_t>(lag.ms, (now - mark.since) / kMillisecond)};
  return ReplicaCondition::kLagging;
}

void NodeHealthMonitor::finish_survey_and_broadcast(Instant now) {
  HealthReport report;
  report.has_room = !state_.full.own;
  report.log_full = lacks_space_for_log_entries();
  report.draining = state_.draining;
  report.disk = disk_speed_class(state_.identity.node);
  for (auto& [copies, ranges] : survey_->led) report.led.push_back({copies, std::move(ranges)});
  for (const auto& [id, lag] : survey_->lags) report.lags.push_back(lag);
  for (auto& [state, ranges] : survey_->unhealthy) report.unhealthy.push_back({state, std::move(ranges)});
  report.feeds = std::move(survey_->feeds);
  report.waits = std::move(survey_->waits);
  marks_ = std::move(survey_->marks);
  pauses_ = std::move(survey_->pauses);
  survey_.reset();
  own_ = std::move(report);
  broadcast_report(now);
}

void NodeHealthMonitor::broadcast_report(Instant now) {
  own_.wall_ms = env_.clock->wall_ms();
  own_.facts = own_facts_;
  if (own_.facts) {
    own_.facts->users = data_plane_.user_store().version_and_staleness();
    own_.facts->compactions_lag = compactions_.lags();
  }
  own_.tls = own_tls_;
  if (state_.level() >= kReportedRoomLevel) own_.room = reported_room_;
  if (state_.level() >= kStoredSettingsLevel) own_.config = own_config_;
  own_.standby = standby_.own_report();
  own_at_ = now;
  next_survey_ = now + kReportEvery;
  summary_.reset();
  const std::string frame = own_.encode();
  const uint64_t rounds = is_idle_and_unchanged(now) ? idle_report_interval_factor() : 1;
  const NodeId self = state_.identity.node;
  ++round_;
  for (const auto& [id, record] : state_.directory.nodes()) {
    const bool has_turn = (round_ + self.value + id.value) % rounds == 0;
    if (has_turn && id != self && state_.peer(id).reachable) data_plane_.sender().send(id, frame);
  }
}

// The result is capped because ClusterWallClock uses a report for only five seconds. With rarer reports, the busy nodes
// alone would determine the cluster's time.
uint64_t NodeHealthMonitor::idle_report_interval_factor() const {
  const uint32_t rounds = state_.rest_rounds();
  constexpr uint64_t kReportRoundsMax = 4;
  return rounds == 1 ? 1 : std::min<uint64_t>({rounds, kReportRoundsMax, state_.directory.nodes().size() - 1});
}

Duration NodeHealthMonitor::longest_report_interval() const { return idle_report_interval_factor() * kReportEvery; }

// True: in a large cluster, this node has had no clients, no trouble and nothing new to report for some seconds.
bool NodeHealthMonitor::is_idle_and_unchanged(Instant now) {
  if (idle_report_interval_factor() == 1) return false;
  // A broken link between two peers counts as a change too, because each needs this node's report about the other.
  uint64_t heard = hearings_ << 32;
  for (const auto& [id, link] : state_.liveness) heard += link.reachable.size();
  std::pair gist(own_, heard);
  gist.first.wall_ms = 0;
  if (own_.facts) gist.first.facts = NodeFacts{.version = {}, .users = own_.facts->users};
  const bool serves = own_.facts && own_.facts->commands_per_s != 0;
  if (serves || !is_healthy_report(own_) || gist != gist_) news_at_ = now;
  gist_ = std::move(gist);
  return now >= news_at_ + kNewsRepeatedFor;
}

// A peer reports every change at once. So its last report stays valid while heartbeats of the same process arrive.
void NodeHealthMonitor::extend_peer_report_validity(Instant now) {
  const uint64_t rounds = idle_report_interval_factor();
  if (rounds == 1) return;
  for (auto& [id, peer] : peers_) {
    const consensus::PeerLiveness& link = state_.peer(id);
    const bool overdue = now > peer.reported_at + kMissedTurnsMax * rounds * kReportEvery;
    if (peer.well && !overdue && link.reachable && link.incarnation == peer.incarnation) peer.unchanged_at = now;
  }
}

// Reports a change at once, because an operator who enables peer TLS in stages starts the next stage as soon as all
// nodes have finished this one.
void NodeHealthMonitor::set_and_broadcast_tls_status(TlsFacts facts) {
  if (std::exchange(own_tls_, facts) != facts && own_at_ != 0) broadcast_report(loop_.now());
}

void NodeHealthMonitor::set_and_broadcast_config(ConfigFacts facts) {
  if (own_config_ == facts) return;
  own_config_ = std::move(facts);
  if (own_at_ != 0) broadcast_report(loop_.now());
}

void NodeHealthMonitor::greet(NodeId node) {
  own_.wall_ms = env_.clock->wall_ms();
  if (own_at_ != 0) data_plane_.sender().send(node, own_.encode());
}

// ---- the others' reports ----

void NodeHealthMonitor::on_frame(const PeerIdentity& from, std::string_view frame, bool delayed, Duration round_trip) {
  auto report = HealthReport::decode(frame);
  Peer& peer = peers_[from.node];
  if (!report || from.incarnation < peer.incarnation) return;
  if (from.incarnation != peer.incarnation) peer.clocks.clear();
  peer.incarnation = from.incarnation;
  peer.reported_at = loop_.now();
  if (!delayed) {
    state_.time.record_peer_time(from.node, report->wall_ms, env_.clock->wall_ms(), loop_.now());
    // Take no clock sample just after startup: the report may have been delayed on a link that is not yet known as
    // slow.
    if (state_.network.has_judged(from.node))
      peer.clocks.push_back(static_cast<int64_t>(report->wall_ms - loop_.now() / kMillisecond));
  }
  if (peer.clocks.size() > kClockSamples) peer.clocks.pop_front();
  state_.full.disks[from.node] = report->has_room ? 0 : loop_.now() + kReportGood;
  state_.full.logs[from.node] = report->log_full ? loop_.now() + kReportGood : 0;
  record_room_of_peer(from.node, *report);
  std::set<RangeId> damaged;
  for (const HealthReport::UnhealthyReplicas& copies : report->unhealthy) {
    if (copies.state == ReplicaCondition::kDamaged) damaged.insert(copies.ranges.begin(), copies.ranges.end());
  }
  if (const auto [known, is_first] = state_.damaged_copies.try_emplace(from.node);
      is_first || known->second != damaged) {
    known->second = std::move(damaged);
    data_plane_.ranges().retained_copies().on_quorums_changed();
  }
  if (report->facts) {
    state_.users_versions[from.node] = report->facts->users.version;
    data_plane_.user_store().note_version_of_peer(report->facts->users.version);
  }
  const std::optional<ConfigFacts>& config = report->config;
  state_.peer_locks[from.node] = {config && config->clients_need_login, config && config->has_admin_token};
  if (delayed) report->standby.lag_ms += round_trip / kMillisecond;  // The lag may have grown since.
  peer.well = is_healthy_report(*report);
  peer.report = std::move(*report);
  summary_.reset();
}

const NodeHealthMonitor::Peer* NodeHealthMonitor::peer_with_valid_report(NodeId node) const {
  const auto found = peers_.find(node);
  if (found == peers_.end()) return nullptr;
  const Peer& peer = found->second;
  return loop_.now() <= std::max(peer.reported_at, peer.unchanged_at) + kReportGood ? &peer : nullptr;
}

std::span<const HealthReport::Wait> NodeHealthMonitor::waits_of(NodeId node) const {
  if (node == state_.identity.node) return own_.waits;
  const Peer* peer = peer_with_valid_report(node);
  return peer != nullptr ? peer->report.waits : std::span<const HealthReport::Wait>();
}

const NodeFacts* NodeHealthMonitor::last_reported_stats(NodeId node) const {
  const auto found = peers_.find(node);
  return found != peers_.end() && found->second.report.facts ? &*found->second.report.facts : nullptr;
}

std::optional<DiskFacts> NodeHealthMonitor::disk_usage_of(NodeId node) const {
  if (node == state_.identity.node) return own_facts_ ? own_facts_->disk : std::nullopt;
  const NodeFacts* told = last_reported_stats(node);
  return told != nullptr ? told->disk : std::nullopt;
}

std::optional<TlsFacts> NodeHealthMonitor::tls_status_of(NodeId node) const {
  if (node == state_.identity.node) return own_tls_;
  const auto found = peers_.find(node);
  const bool current = found != peers_.end() && found->second.incarnation >= state_.peer(node).incarnation;
  return current ? std::optional(found->second.report.tls) : std::nullopt;
}

std::optional<ConfigFacts> NodeHealthMonitor::config_of(NodeId node) const {
  if (node == state_.identity.node) return own_config_;
  const auto found = peers_.find(node);
  return found != peers_.end() ? found->second.report.config : std::nullopt;
}

uint32_t NodeHealthMonitor::supported_format_level(NodeId node) const {
  if (node == state_.identity.node) return kBuildLevel;
  const Peer* peer = peer_with_valid_report(node);
  const consensus::PeerLiveness& link = state_.peer(node);
  const bool current = peer != nullptr && link.reachable && peer->incarnation == link.incarnation;
  return current && peer->report.facts ? peer->report.facts->level : kOldestLevel;
}

// Returns the median of the samples, since a delayed report gives an outlier.
std::optional<int64_t> NodeHealthMonitor::clock_offset_ms(NodeId node) const {
  const Peer* peer = peer_with_valid_report(node);
  if (peer == nullptr || peer->clocks.size() < kClockSamples / 2 + 1) return std::nullopt;
  std::vector<int64_t> clocks(peer->clocks.begin(), peer->clocks.end());
  std::ranges::sort(clocks);
  return clocks[clocks.size() / 2] - static_cast<int64_t>(env_.clock->wall_ms() - loop_.now() / kMillisecond);
}

// A process's last report counts however old it is, because a hung disk may keep it from sending another.
DiskPace NodeHealthMonitor::disk_speed_class(NodeId node) const {
  DiskPace worst = DiskPace::kFine;
  if (node == state_.identity.node) {
    worst = data_plane_.disk_pace();
  } else if (const auto peer = peers_.find(node);
             peer != peers_.end() && peer->second.incarnation == state_.peer(node).incarnation) {
    worst = peer->second.report.disk;
  }
  return worst;
}

bool NodeHealthMonitor::should_avoid_as_leader(NodeId node) const {
  if (state_.on_probation(node)) return true;
  const DiskPace there = disk_speed_class(node);
  return there >= DiskPace::kSlow && there > disk_speed_class(state_.identity.node);
}

bool NodeHealthMonitor::can_accept_leadership(NodeId node, RangeId range) const {
  const Peer* peer = peer_with_valid_report(node);
  if (peer == nullptr) return true;  // Its first report may still be on the way.
  if (!peer->report.has_room || peer->report.draining) return false;
  return std::ranges::none_of(peer->report.unhealthy,
                              [&](const auto& part) { return std::ranges::binary_search(part.ranges, range); });
}

// ---- full disks ----

void NodeHealthMonitor::report_room_if_changed() {
  constexpr uint64_t kNoticeableShare = 8;
  const auto differs = [](uint64_t a, uint64_t b) {
    return std::max(a, b) - std::min(a, b) > std::min(a, b) / kNoticeableShare;
  };
  const DiskRoom& room = state_.full.room;
  if (!differs(room.writes, reported_room_.writes) && !differs(room.deletions, reported_room_.deletions)) return;
  reported_room_ = room;
  if (own_at_ == 0 || state_.level() < kReportedRoomLevel) return;
  // The caller may be in the middle of a write. The extra report must not postpone the next survey.
  loop_.run_later([this] {
    const std::pair times(own_at_, next_survey_);
    broadcast_report(loop_.now());
    std::tie(own_at_, next_survey_) = times;
  });
}

// Below kReportedRoomLevel, the figures for the status tell the room, though a few seconds late.
void NodeHealthMonitor::record_room_of_peer(NodeId node, const HealthReport& report) {
  FullDisks& full = state_.full;
  DiskRoom room = report.room.value_or(DiskRoom());
  if (!report.room && report.facts && report.facts->disk)
    room.writes = report.facts->disk->room_bytes + state_.options.log.first_segment_bytes;
  if (std::exchange(full.rooms[node], room) == room) return;
  full.least_peer_room = UINT64_MAX;
  for (const auto& [id, of_peer] : full.rooms) full.least_peer_room = std::min(full.least_peer_room, of_peer.writes);
}

// A write that a majority cannot store would only wait: it is refused with the reason.
void NodeHealthMonitor::refuse_writes_without_space() {
  std::vector<NodeId> full;
  for (const auto& [id, peer] : peers_) {
    if (state_.peer(id).reachable && !state_.has_room(id, loop_.now())) full.push_back(id);
  }
  if (full.empty() && !refusing_) return;
  refusing_ = !full.empty();
  for (const auto& [id, replica] : data_plane_.replicas()) {
    size_t reachable = 0, with_room = 0;
    const auto& voters = replica->core().configuration().voters;
    for (const consensus::Member& voter : voters) {
      if (!state_.reaches(voter.node)) continue;
      ++reachable;
      with_room += std::ranges::find(full, voter.node) == full.end() ? 1 : 0;
    }
    // A replica that waits for a snapshot cannot store writes either, so it does not count towards the majority.
    if (with_room < reachable && replica->leads()) {
      for (const consensus::PeerStatus& peer : replica->core().status().peers) {
        const NodeId node = peer.member.node;
        const bool waits = peer.snapshotting || state_.is_damaged(node, id) ||
                           (peer.match.value != 0 && !can_catch_up_from_log(*replica, peer));
        if (peer.voter && waits && state_.peer(node).reachable && std::ranges::find(full, node) == full.end())
          --with_room;
      }
    }
    const size_t needed = needed_copies(voters.size(), replica->shape().accept_quorum);
    replica->set_copies_full(reachable >= needed && with_room < needed);
  }
}

// ---- the health of the cluster ----

HealthView NodeHealthMonitor::build_health_view() const {
  HealthView view;
  view.now = loop_.now();
  view.self = state_.identity.node;
  view.settled_at = settled_at_;
  view.briefed = state_.network.briefed();
  // A partitioned node has only outdated reports on the links between the others.
  if (state_.network.of(view.self) != Ailment::kBroken)
    view.faulty_links = state_.network.faulty_links_to_report(view.now);
  const Directory& directory = state_.directory;
  view.copies = directory.replication_factor();
  view.has_lost_nodes = directory.all_nodes().size() > directory.nodes().size();
  for (const auto& [id, record] : directory.nodes()) {
    HealthView::Node& node = view.nodes.emplace_back();
    node.id = id;
    node.address = record.addresses.any_client();
    node.peer_address = record.addresses.peer;
    node.leaves = record.leaves();
    node.given_up = state_.given_up(id) || record.membership == Membership::kLost;
    const auto heard = heard_.find(id);
    node.reachable = state_.reaches(id);
    const auto link = state_.liveness.find(id);
    node.stands_still = link != state_.liveness.end() && link->second.stands_still;
    node.ailment = state_.network.of(id);
    node.on_probation = state_.on_probation(id);
    node.keeps_restarting = state_.network.keeps_restarting(id);
    if (link != state_.liveness.end()) {
      node.contact = link->second.contact;
      if (link->second.heard() && link->second.findings) {
        node.outcomes = link->second.findings->outcomes;
        node.bypasses = link->second.findings->bypassed;
      }
    }
    if (heard != heard_.end()) node.changed_at = heard->second.second;
    if (id == view.self) {
      if (own_at_ != 0) node.report = &own_;
      node.reported_at = own_at_;
      node.outcomes = state_.outcomes;
      node.bypasses = state_.findings.told.bypassed;
    } else if (const auto peer = peers_.find(id); peer != peers_.end()) {
      node.report = &peer->second.report;
      node.reported_at = peer->second.reported_at;
      node.unchanged_at = peer->second.unchanged_at;
      node.clock_ms = clock_offset_ms(id);
    }
  }
  const auto add = [&](RangeId id) -> HealthView::Range& {
    HealthView::Range& range = view.ranges.emplace_back();
    range.id = id;
    if (const Replica* replica = data_plane_.ranges().find(id); replica != nullptr && !replica->convergent()) {
      range.leader = replica->core().leader();
      for (const auto& member : replica->core().configuration().voters) range.members.push_back(member.node);
    }
    return range;
  };
  if (data_plane_.replicas().contains(kSystemRange)) add(kSystemRange);
  for (const auto& [id, descriptor] : directory.ranges()) {
    HealthView::Range& range = add(id);
    range.keyspace = descriptor.keyspace_id;
    range.copies = directory.replication_factor(descriptor.keyspace_id);
    range.replication = directory.keyspace(descriptor.keyspace_id).replication;
    range.has_default_copies = directory.keyspace(descriptor.keyspace_id).replication_factor == 0 &&
                               range.copies == ClusterRecord().replication_factor;
    if (!range.members.empty()) continue;
    for (const auto& [node, replica] : descriptor.members) range.members.push_back(node);
    const NodeId hint = data_plane_.range_router().last_leader(id);
    range.hint = hint.value != 0 ? hint : directory.owner(id);
  }
  return view;
}

const HealthSummary& NodeHealthMonitor::summary() const {
  const Instant now = loop_.now();
  if (!summary_ || now > summary_at_ + kSummaryGood) {
    summary_ = summarize_cluster_health(build_health_view());
    standby_.add_lag_to(*summary_);
    summary_at_ = now;
  }
  return *summary_;
}

}  // namespace cairn::server
