#include "server/cluster/wire/node_links.h"

#include <algorithm>
#include <tuple>
#include <utility>
#include "base/assert.h"
#include "base/plant.h"

namespace cairn::server {
namespace {
constexpr Duration kGapsRemembered = 30 * kSecond;
constexpr uint64_t kGapsTolerated = 4;       // times the longest recent one
constexpr uint64_t kRoundTripsPromised = 4;  // so that a lease lasts over a long way too
constexpr Duration kNoPromise = 1;           // The frames cannot say 0.
constexpr uint64_t kSmoothing = 8;
// An answer needs two directions, and perhaps a new connection, so it may take so many times as long as a heartbeat.
constexpr uint64_t kSilencesForAnswer = 2;
constexpr Duration kDistanceMax = 300 * kMillisecond;   // A round trip around the world.
constexpr uint32_t kRejectionsMin = 3;                  // A process that ends just now hangs up too.
constexpr Duration kFindingsHold = 500 * kMillisecond;  // Findings end if heartbeats come without them for so long.
constexpr Duration kRejectionsHold = 3 * kSecond;
constexpr Duration kDistanceRemembered = 300 * kSecond;
constexpr Duration kIntroduceFor = 2 * kSecond;

std::vector<NodeId> nodes_without(std::vector<NodeId> nodes, std::vector<NodeId> left_out) {
  std::ranges::sort(left_out);
  std::erase_if(nodes, [&](NodeId node) { return std::ranges::binary_search(left_out, node); });
  return nodes;
}
}  // namespace

NodeLinks::NodeLinks(NodeId self, Incarnation incarnation, const LinkOptions& options, Transport& transport,
                     std::function<void(const PeerReport&)> report, Instant now, bool first_life)
    : self_(self),
      incarnation_(incarnation),
      options_(options),
      transport_(transport),
      report_(std::move(report)),
      silent_until_(first_life ? now : now + options.promise),
      tick_at_(now),
      round_(self.value) {
  CAIRN_ASSERT(options.suspicion >= options.promise && options.short_promise != 0 && options.calm_promise != 0);
}

PeerReport::Contact NodeLinks::Peer::contact() const {
  using Contact = PeerReport::Contact;
  if (!heard) return rejections >= kRejectionsMin ? Contact::kRejected : Contact::kSilent;
  if (unanswered) return Contact::kUnanswered;
  if (no_data) return Contact::kNoData;
  return shunned_until != 0 ? Contact::kShunned : Contact::kWhole;
}

Duration NodeLinks::Peer::distance() const {
  return std::min({shortest_round_trips[0], shortest_round_trips[1], kDistanceMax});
}

void NodeLinks::set_peers(const std::vector<NodeId>& peers) {
  for (auto& [id, peer] : peers_) peer.member = false;
  for (NodeId id : peers) {
    if (id != self_) peers_[id].member = true;
  }
}

void NodeLinks::report(NodeId node, const Peer& peer) {
  PeerReport report;
  report.node = node;
  report.liveness.incarnation = peer.incarnation;
  report.liveness.granted = peer.granted;
  report.liveness.held = peer.held;
  report.liveness.held_until = peer.held_until;
  report.liveness.reachable = peer.reachable();
  report.stands_still = peer.heard && peer.stands_still;
  report.contact = peer.contact();
  report.findings = peer.findings;
  report.slow = peer.lateness.slow();
  report.distance = peer.distance();
  report.reachable = peer.hears;
  report.write_delay_ps = peer.write_delay_ps;
  report_(report);
}

void NodeLinks::withdraw(Peer& peer) { peer.granted = {}; }

// A higher incarnation is a new life: the old one is dead, what it held and what was promised to it ended with it.
void NodeLinks::notice_incarnation(Peer& peer, Incarnation incarnation) {
  if (incarnation <= peer.incarnation) return;
  peer.incarnation = incarnation;
  peer.held = {};
  peer.held_until = 0;
  peer.last_heard = peer.excused_until = peer.unhealthy_since = 0;
  peer.stands_still = peer.confirmed = peer.unanswered = peer.no_data = peer.heard = false;
  peer.asked_since = peer.shunned_until = 0;
  peer.findings.reset();
  peer.shortest_round_trips.fill(kNever);
  peer.lateness = {};
  withdraw(peer);
}

void NodeLinks::on_frame(Instant now, const PeerIdentity& from, std::string_view frame) {
  const auto found = peers_.find(from.node);
  if (found == peers_.end() || !found->second.member) return;
  Peer& peer = found->second;
  if (from.incarnation < peer.incarnation) return;  // a message of a dead life
  const auto told = [](const Peer& p) {
    return std::tuple(p.incarnation, p.granted, p.held, p.held_until, p.contact(), p.stands_still, p.write_delay_ps,
                      p.hears, p.findings);
  };
  const auto before = told(peer);
  notice_incarnation(peer, from.incarnation);
  // A longer gap was an outage, and says nothing about the next one.
  const Duration gap = now - std::min(now, peer.silent_since());
  if (gap < options_.suspicion) peer.gaps.note(now, gap);
  peer.last_heard = now;
  if (!peer.heard || peer.unanswered) peer.introduce_until = now + kIntroduceFor;
  peer.heard = true;
  peer.refused = false;
  peer.rejections = 0;
  if (auto findings = Findings::decode(frame)) {
    peer.findings = std::move(findings);
    peer.findings_at = now;
  }
  if (const auto heartbeat = HeartbeatFrame::decode(frame)) {
    on_heartbeat(now, peer, from, *heartbeat);
  } else if (const auto reply = HeartbeatReplyFrame::decode(frame)) {
    on_reply(now, peer, *reply);
  }
  if (told(peer) != before) report(from.node, peer);
}

// A node that another one has lost is asked in the next round. This node loses it only by a silence of its own.
void NodeLinks::doubt_those_lost_by(const Peer& witness, const std::vector<NodeId>& still_heard) {
  for (const NodeId id : nodes_without(witness.hears, still_heard)) {
    if (const auto doubted = peers_.find(id); doubted != peers_.end()) doubted->second.confirmed = false;
  }
}

void NodeLinks::on_heartbeat(Instant now, Peer& peer, const PeerIdentity& from, const HeartbeatFrame& frame) {
  if (rest_rounds_ > 1 && peer.hears != frame.reachable) {
    doubt_those_lost_by(peer, frame.reachable);
    // A lost node that the peer has found again is asked too, so that all nodes notice its return together.
    for (const NodeId id : nodes_without(frame.reachable, peer.hears)) {
      const auto found = peers_.find(id);
      if (found == peers_.end() || found->second.heard) continue;
      found->second.awake_until = std::max(found->second.awake_until, now + options_.suspicion);
    }
  }
  peer.hears = frame.reachable;
  if (peer.findings && now > peer.findings_at + kFindingsHold) peer.findings = Findings();
  peer.write_delay_ps = frame.write_delay_ps;
  if (frame.healthy) {
    peer.unhealthy_since = 0;
    peer.stands_still = false;
  } else if (peer.unhealthy_since == 0) {
    peer.unhealthy_since = now;
  }
  HeartbeatReplyFrame reply;
  reply.sequence = frame.sequence;
  reply.sent_at = frame.sent_at;
  reply.to_incarnation = from.incarnation;
  reply.promise = std::min(frame.promise, options_.promise);
  if (now >= silent_until_ && frame.healthy && !relinquished_ && !peer.cut()) {
    if (peer.granted.value == 0) {
      peer.last_epoch = peer.last_epoch.next();
      peer.granted = peer.last_epoch;
    }
    peer.promised_until = std::max(peer.promised_until, now + reply.promise);
    reply.epoch = peer.granted;
  }
  transport_.send(from.node, Channel::kLink, reply.encode());
  transport_.flush();
}

void NodeLinks::time_answer(Instant now, Peer& peer, const HeartbeatReplyFrame& frame) {
  peer.asked_since = 0;
  peer.unanswered = false;
  const Duration round_trip = now - std::min(now, frame.sent_at);
  auto& [shortest, shortest_before] = peer.shortest_round_trips;
  if (now >= peer.distance_since + kDistanceRemembered) {
    shortest_before = std::exchange(shortest, kNever);
    peer.distance_since = now;
  }
  shortest = std::min(shortest, round_trip);
  const Duration delay = round_trip - std::min(round_trip, 2 * peer.distance());
  peer.lateness.note(now, delay);
  if (delay <= LateAnswers::kHarmless) return;
  peer.awake_until = std::max(peer.awake_until, now + kIntroduceFor);  // A resting link would give too few samples.
}

void NodeLinks::on_reply(Instant now, Peer& peer, const HeartbeatReplyFrame& frame) {
  if (frame.to_incarnation != incarnation_) return;
  time_answer(now, peer, frame);
  if (frame.epoch.value == 0) return;
  if (frame.epoch < peer.held) return;  // an old answer
  // Counted from when the heartbeat left, shortened by the drift: it ends here before it ends there.
  const Duration promise =
      CAIRN_PLANTED("promise-length-ignored") ? options_.promise : std::min(frame.promise, options_.promise);
  const Instant until = frame.sent_at + promise - promise * options_.drift_ppm / 1'000'000;
  if (now < frame.sent_at + options_.promise) {
    peer.last_round_trip = now - std::min(now, frame.sent_at);
    peer.round_trip = ((kSmoothing - 1) * peer.round_trip + peer.last_round_trip) / kSmoothing;
    peer.confirmed = true;
  }
  if (frame.epoch > peer.held) {
    peer.held = frame.epoch;
    peer.held_until = until;
  } else {
    peer.held_until = std::max(peer.held_until, until);
  }
}

void NodeLinks::on_disconnected(Instant now, NodeId node, bool refused) {
  const auto found = peers_.find(node);
  if (found == peers_.end()) return;
  found->second.confirmed = false;
  if (!refused) return;
  // A refused reconnect says that no process listens; a promise still has to end by itself.
  found->second.refused = true;
  if (now > found->second.promised_until) (void)judge(now, node, found->second, true);
}

void NodeLinks::on_rejected(Instant now, NodeId peer) {
  const auto found = peers_.find(peer);
  if (found == peers_.end()) return;
  found->second.rejected_at = now;
  if (++found->second.rejections == kRejectionsMin) report(peer, found->second);
}

void NodeLinks::shun(NodeId peer, Instant until) {
  const auto found = peers_.find(peer);
  if (found == peers_.end()) return;
  found->second.shunned_until = until;
  report(peer, found->second);
}

void NodeLinks::set_rest_rounds(uint32_t rounds) {
  CAIRN_ASSERT(rounds >= 1);
  rest_rounds_ = rounds;
}

void NodeLinks::wake(Instant now, NodeId peer) {
  if (const auto found = peers_.find(peer); found != peers_.end()) found->second.awake_until = now + options_.awake_for;
}

void NodeLinks::RecentGaps::note(Instant now, Duration gap) {
  if (now >= since + kGapsRemembered) {
    before = std::exchange(longest, 0);
    since = now;
  }
  longest = std::max(longest, gap);
}

// A machine that has stalled lately will stall again.
Duration NodeLinks::patience(const Peer& peer) const {
  const Duration gap = std::max({peer.gaps.longest, peer.gaps.before, own_pauses_.longest, own_pauses_.before});
  return std::min(std::max(kGapsTolerated * gap, options_.short_suspicion), options_.suspicion);
}

// Judges what the silence of a peer does not show: whether it hears this node, gets its data, and answers in time.
void NodeLinks::judge_way(Instant now, NodeId id, Peer& peer) const {
  const auto has = [](const std::vector<NodeId>& nodes, NodeId node) {
    return std::ranges::binary_search(nodes, node);
  };
  if (peer.asked_since != 0 && now >= peer.asked_since + kSilencesForAnswer * patience(peer))
    peer.unanswered = !CAIRN_PLANTED("heard-is-reached");
  peer.no_data = has(findings_.told.stalled, id) || (peer.findings && has(peer.findings->stalled, self_));
  if (CAIRN_PLANTED("heartbeats-stand-for-data") || CAIRN_PLANTED("heard-is-reached")) peer.no_data = false;
  if (now >= peer.shunned_until) peer.shunned_until = 0;
  if (now > peer.rejected_at + kRejectionsHold) peer.rejections = 0;
  if (has(findings_.late, id) && !peer.no_data) peer.lateness.note_overdue_probe(now);
  const Duration usual = peer.lateness.slow() ? usual_delay_.lasting() : usual_delay_.get();
  if (!CAIRN_PLANTED("late-answers-ignored")) peer.lateness.judge(now, usual);
}

// A node first suspects itself: it reports its own pauses, and the delays that most of its links have in common.
void NodeLinks::compare_delays(Instant now, Duration own_pause) {
  own_lateness_.note(now, own_pause);
  own_lateness_.judge(now, 0);
  std::vector<Duration> of_links, of_nodes;
  size_t links = 0;
  for (const auto& [id, peer] : peers_) {
    if (!peer.member) continue;
    ++links;
    if (peer.lateness.expected() != 0) of_links.push_back(peer.lateness.expected());
    if (peer.heard && peer.findings && peer.findings->delay != 0) of_nodes.push_back(peer.findings->delay);
  }
  if (of_links.size() == 1) of_links.clear();  // The delay of a single link may be the fault of its other end.
  own_delay_ = std::max(own_lateness_.expected(), delay_of_most(std::move(of_links), links));
  if (own_delay_ != 0) of_nodes.push_back(own_delay_);
  if (!CAIRN_PLANTED("shared-delays-blamed")) usual_delay_.update(now, of_nodes, links + 1);
}

// Returns when the judgement may change. The time in which this node stands still itself counts against nobody.
Instant NodeLinks::judge(Instant now, NodeId id, Peer& peer, bool healthy) {
  if (!healthy && peer.unhealthy_since != 0) peer.unhealthy_since = now;
  const auto told = [&] { return std::tuple(peer.contact(), peer.stands_still, peer.granted, peer.lateness.slow()); };
  const auto before = told();
  if (peer.unhealthy_since != 0 && now >= peer.unhealthy_since + options_.standstill) peer.stands_still = true;
  judge_way(now, id, peer);
  const Instant lost_at = peer.refused ? now : peer.silent_since() + patience(peer);
  const Instant free_at = std::max(peer.stands_still || peer.cut() ? now : lost_at, peer.promised_until + 1);
  if (peer.heard && now >= lost_at) {
    peer.heard = peer.confirmed = false;
    peer.awake_until = now + options_.awake_for;
  }
  if (now >= free_at) withdraw(peer);
  if (told() != before) report(id, peer);
  return std::min(peer.heard ? lost_at : kNever, peer.granted.value != 0 ? free_at : kNever);
}

Instant NodeLinks::tick(Instant now, bool healthy, uint64_t write_delay_ps, bool calm) {
  const Duration heartbeat = calm ? options_.calm_heartbeat : options_.heartbeat;
  // If this loop stood still, peers' heartbeats wait unread in our sockets: that time does not count against them.
  const Duration late = now > tick_at_ + options_.pause_tolerance ? now - tick_at_ : 0;
  if (late < options_.suspicion) own_pauses_.note(now, late);
  compare_delays(now, late);
  tick_at_ = now >= heartbeat_at_ ? now + heartbeat : heartbeat_at_;
  for (auto& [id, peer] : peers_) {
    if (peer.heard && peer.excused_until > peer.last_heard) peer.excused_until += late;
    if (peer.heard) peer.last_heard = std::min(now, peer.last_heard + late);
    if (peer.asked_since != 0) peer.asked_since = std::min(now, peer.asked_since + late);
    tick_at_ = std::min(tick_at_, judge(now, id, peer, healthy));
  }
  if (now >= heartbeat_at_) {
    heartbeat_at_ = now + heartbeat;
    if (!relinquished_) send_heartbeats(now, healthy, write_delay_ps, calm);
  }
  return tick_at_;
}

// The turns of the resting links are spread over the rounds, so some node asks every node in nearly every round.
bool NodeLinks::rests(Instant now, NodeId id, const Peer& peer) const {
  const bool has_turn = (round_ + id.value) % rest_rounds_ == 0;
  return !has_turn && now >= peer.awake_until && (peer.confirmed || !peer.heard);
}

Findings NodeLinks::own_findings() const {
  Findings findings = findings_.told;
  findings.delay = own_delay_;
  for (const auto& [id, peer] : peers_) {
    if (peer.member && peer.lateness.slow()) findings.slow.push_back(id);
    if (peer.member && peer.heard && !peer.reachable()) findings.unreached.push_back(id);
  }
  return findings;
}

void NodeLinks::send_heartbeats(Instant now, bool healthy, uint64_t write_delay_ps, bool calm) {
  HeartbeatFrame heartbeat;
  heartbeat.sent_at = now;
  heartbeat.healthy = healthy;
  heartbeat.write_delay_ps = write_delay_ps;
  for (const auto& [id, peer] : peers_) {
    if (peer.member && peer.reachable()) heartbeat.reachable.push_back(id);
  }
  ++round_;
  const Findings findings = own_findings();
  if (std::exchange(last_findings_, findings) != findings) findings_changed_at_ = now;
  const bool has_findings = findings != Findings() || now < findings_changed_at_ + kFindingsHold;
  // Every peer learns at once that this node stands still, needs slower writes, has lost or found a node, or has other
  // findings.
  const bool has_news = !healthy || write_delay_ps != last_heartbeat_.write_delay_ps ||
                        heartbeat.reachable != last_heartbeat_.reachable || findings_changed_at_ == now;
  last_heartbeat_ = heartbeat;
  for (auto& [id, peer] : peers_) {
    if (!peer.member) continue;
    if (!has_news && rests(now, id, peer)) {
      if (peer.heard) peer.excused_until = now + peer.last_round_trip;
      continue;
    }
    peer.confirmed = false;
    if (peer.asked_since == 0) peer.asked_since = now;
    if (peer.heard && (has_findings || now < peer.introduce_until))
      transport_.send(id, Channel::kLink, findings.encode());
    heartbeat.sequence = ++sequence_;
    heartbeat.to_incarnation = peer.incarnation;
    const Duration promise = calm ? options_.calm_promise : options_.short_promise;
    heartbeat.promise = uses_leases_ ? std::max(promise, kRoundTripsPromised * peer.round_trip) : kNoPromise;
    transport_.send(id, Channel::kLink, heartbeat.encode());
  }
  transport_.flush();
}

void NodeLinks::relinquish() { relinquished_ = true; }

}  // namespace cairn::server
