#include "server/cluster/duties/network_monitor.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "server/cluster/duties/link_driver.h"
#include "server/cluster/shard/shards.h"
#include "server/replica/replica.h"

namespace cairn::server {
namespace {
constexpr Duration kPaddedIntervalMin = 4 * kSecond;
constexpr Duration kPaddedIntervalPerPeer = 400 * kMillisecond;  // So a large cluster sends no more padding.
constexpr size_t kSideProbedPeersMax = 16;  // With more peers, these connections would take too many descriptors.
constexpr Duration kClockDelayMax = 500 * kMillisecond;
// All nodes find a slow one at nearly the same time. This is long enough for their promises to end and for an election.
constexpr Duration kShunFor = 1500 * kMillisecond;
constexpr Duration kShunPause = 10 * kSecond;

std::vector<NodeId> members_among(std::vector<NodeId> nodes, const NodeState& state) {
  std::erase_if(nodes, [&](NodeId node) { return !state.directory.nodes().contains(node) || state.given_up(node); });
  std::ranges::sort(nodes);
  return nodes;
}
}  // namespace

void NetworkMonitor::tick(Instant now) {
  if (!links_) return;
  loop_lags_ = links_->note_tick(now);
  for (const auto& [node, report] : state_.liveness) {
    Peer& peer = peer_of(node, report.liveness.incarnation);
    probe(now, report, peer);
    follow_bypasses(now, node, peer);
  }
  env_.data->flush();
  tell_links();
  diagnose(now);
}

NetworkMonitor::Peer& NetworkMonitor::peer_of(NodeId node, Incarnation life) {
  Peer& peer = peers_[node];
  if (life > peer.life) {
    peer = {.life = life, .path = {}};
    peer.path.connection_lost(loop_.now(), Channel::kData, env_.data->traffic(node, Channel::kData));
    // The new process may be of a build that knows no bypass. What has taken one to the old process is in doubt.
    const auto is_to_node = [node](const auto& bypass) { return bypass.first.first == node; };
    if (std::erase_if(shards_.system().sender().bypasses(), is_to_node) > 0) shards_.system().peer_lost(node);
  }
  return peer;
}

// ---- probes ----

void NetworkMonitor::probe(Instant now, const PeerReport& report, Peer& peer) {
  const bool takes_probes = report.heard() && report.findings && !state_.given_up(report.node);
  const Findings& theirs = report.findings ? *report.findings : Findings();
  const uint32_t rounds = state_.rest_rounds();
  const DataPath::Situation situation{
      .now = now,
      .traffic = env_.data->traffic(report.node, Channel::kData),
      .distance = report.distance,
      .interval = std::min(DataPath::kInterval * rounds * (shards_.logs_rest() ? 2 : 1), DataPath::kIntervalMax),
      .padded_interval = std::max(kPaddedIntervalMin, kPaddedIntervalPerPeer * state_.liveness.size()),
      .excused = !takes_probes || report.contact == PeerReport::Contact::kUnanswered || theirs.loop_lags || loop_lags_,
      .misses_our_data = std::ranges::binary_search(theirs.stalled, state_.identity.node),
      .probes_side_channels = state_.liveness.size() <= kSideProbedPeersMax};
  if (!takes_probes) return peer.path.pause(situation);
  for (const ProbeFrame& frame : peer.path.tick(situation)) env_.data->send(report.node, frame.channel, frame.encode());
}

void NetworkMonitor::on_frame(const PeerIdentity& from, std::string_view frame) {
  Peer& peer = peer_of(from.node, from.incarnation);
  if (from.incarnation != peer.life) return;
  if (const auto answer = ProbeAnswerFrame::decode(frame)) return peer.path.on_answer(loop_.now(), *answer);
  const auto probe = ProbeFrame::decode(frame);
  if (!probe) return;
  env_.data->send(from.node, Channel::kData, peer.path.on_probe(loop_.now(), *probe).encode());
  env_.data->flush();
}

void NetworkMonitor::connection_lost(NodeId peer, Channel channel) {
  const auto found = peers_.find(peer);
  if (found == peers_.end()) return;
  found->second.path.connection_lost(loop_.now(), channel, env_.data->traffic(peer, Channel::kData));
  // At once: what is sent again after the loss must not take the same way.
  follow_bypasses(loop_.now(), peer, found->second);
}

bool NetworkMonitor::is_delayed(NodeId peer) const {
  const auto found = peers_.find(peer);
  if (found == peers_.end()) return false;
  return found->second.path.delay(loop_.now()) > kClockDelayMax || state_.is_slow(state_.identity.node, peer);
}

// A bypass ends only when the peer has read all that took it. Otherwise a later frame could overtake an earlier one.
void NetworkMonitor::follow_bypasses(Instant now, NodeId node, Peer& peer) {
  FrameSender::Bypasses& bypasses = shards_.system().sender().bypasses();
  for (const Channel channel : {Channel::kBulk, Channel::kLarge}) {
    if (peer.path.blocked(channel) && bypasses.try_emplace({node, channel}, false).second) {
      loop_.note(LogLevel::kWarn, fmt::format("the connection for {} to node {} is blocked: they take another one",
                                              channel == Channel::kBulk ? "snapshots" : "large commands", node.value));
    }
    const auto bypass = bypasses.find({node, channel});
    if (bypass == bypasses.end()) continue;
    if (std::exchange(bypass->second, false)) peer.bypassed_at = now;
    if (peer.path.works(channel) && peer.path.answered_up_to() > peer.bypassed_at) bypasses.erase(bypass);
  }
}

void NetworkMonitor::tell_links() {
  LoopFindings findings{
      .told = {.on_probation = state_.network.on_probation(state_.identity.node), .outcomes = state_.outcomes},
      .late = {}};
  for (const auto& [node, peer] : peers_) {
    if (!state_.hears(node)) continue;
    if (peer.path.stalled()) findings.told.stalled.push_back(node);
    if (peer.path.blocked(Channel::kBulk) || peer.path.blocked(Channel::kLarge)) findings.told.bypassed.push_back(node);
    if (peer.path.late()) findings.late.push_back(node);
  }
  if (findings == told_) return;
  told_ = findings;
  state_.bypassed = findings.told.bypassed;
  links_->set_findings(std::move(findings));
}

// ---- the diagnosis ----

void NetworkMonitor::diagnose(Instant now) {
  const NodeId self = state_.identity.node;
  std::map<NodeId, LinkView> views;
  LinkView own{.life = state_.identity.incarnation, .reaches = {}, .slow = {}};
  for (const auto& [node, report] : state_.liveness) {
    if (report.liveness.reachable) own.reaches.push_back(node);
    if (report.slow) own.slow.push_back(node);
    // A node that stands still has a message of its own, and counts as dead here.
    if (!report.heard() || report.stands_still || members_among({node}, state_).empty()) continue;
    views[node] = {report.liveness.incarnation, members_among(report.reachable, state_),
                   members_among(report.findings ? report.findings->slow : std::vector<NodeId>(), state_)};
  }
  views[self] = {own.life, members_among(std::move(own.reaches), state_), members_among(std::move(own.slow), state_)};
  const NetworkDiagnosis before = state_.network;
  state_.network.update(now, views);
  log_changes(before);
  for (const auto& [node, peer] : peers_) {
    if (state_.network.of(node) == Ailment::kSlow) depose(now, node, before.of(node) != Ailment::kSlow);
    // The commands that wait in the queue of a slow link take the relay.
    if (state_.network.of(self, node) == Ailment::kSlow && before.of(self, node) != Ailment::kSlow) {
      for (const auto& shard : shards_) shard->peer_lost(node);
    }
  }
}

void NetworkMonitor::log_changes(const NetworkDiagnosis& before) const {
  const NetworkDiagnosis& after = state_.network;
  for (const auto& [node, ailment] : after.ill_nodes()) {
    if (ailment == Ailment::kSlow && before.of(node) != ailment)
      loop_.note(LogLevel::kWarn, fmt::format("node {} keeps answering late: other nodes lead its ranges", node.value));
  }
  for (const auto& [node, ailment] : before.ill_nodes()) {
    if (ailment == Ailment::kSlow && after.of(node) == Ailment::kNone)
      loop_.note(LogLevel::kInfo, fmt::format("node {} no longer counts as slow", node.value));
  }
  for (const auto& [link, ailment] : after.ill_links()) {
    if (before.of(link.first, link.second) != Ailment::kNone) continue;
    loop_.note(LogLevel::kWarn, fmt::format("the link between node {} and node {} is {}", link.first.value,
                                            link.second.value, ailment == Ailment::kSlow ? "slow" : "broken"));
  }
}

// Whether the node leads a range in which most voters are well and could do without it.
bool NetworkMonitor::leads_in_vain(NodeId node) const {
  const auto is_well = [&](const consensus::Member& voter) {
    return state_.reaches(voter.node) && state_.network.of(voter.node) == Ailment::kNone;
  };
  return std::ranges::any_of(shards_.replicas(), [&](const auto& entry) {
    const consensus::ReplicatedLog& core = entry.second->core();
    const std::vector<consensus::Member>& voters = core.configuration().voters;
    return core.leader() == node && 2 * std::ranges::count_if(voters, is_well) > std::ssize(voters);
  });
}

// A transfer of leadership would have to pass the slow link, behind all that waits there. So the others treat the node
// as dead for a moment, and elect. Afterwards it counts again as a follower, in case another node fails.
void NetworkMonitor::depose(Instant now, NodeId node, bool first) {
  Peer& peer = peers_.at(node);
  if (state_.network.of(state_.identity.node) != Ailment::kNone || (!first && now < peer.shun_at)) return;
  peer.shun_at = now + kShunPause;
  // The first shun also takes back the commands that wait for the node. It would only stop a range that needs the node.
  const auto is_led_by_it = [node](const auto& entry) { return entry.second->core().leader() == node; };
  if (leads_in_vain(node) || (first && std::ranges::none_of(shards_.replicas(), is_led_by_it)))
    links_->shun(node, kShunFor);
}

}  // namespace cairn::server
