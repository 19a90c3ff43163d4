#include "server/node/duties/path_prober.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "server/node/data_plane/data_plane.h"
#include "server/node/duties/link_driver.h"

namespace cairn::server {
namespace {
constexpr Duration kPaddedIntervalMin = 4 * kSecond;
// The interval grows with the peers, so a node's total padding traffic stays constant.
constexpr Duration kPaddedIntervalPerPeer = 400 * kMillisecond;
// With more peers the side channels are not probed, because that would open too many sockets.
constexpr size_t kSideProbedPeersMax = 16;
constexpr Duration kClockDelayMax = 500 * kMillisecond;
}  // namespace

void PathProber::tick(Instant now) {
  if (!links_) return;
  loop_lags_ = links_->note_tick(now);
  for (const auto& [node, report] : state_.liveness) {
    Peer& peer = find_or_reset_peer_state(node, report.liveness.incarnation);
    send_due_probes(now, report, peer);
    update_blocked_channel_bypasses(now, node, peer);
  }
  env_.data->flush();
  publish_probe_results();
}

PathProber::Peer& PathProber::find_or_reset_peer_state(NodeId node, Incarnation incarnation) {
  Peer& peer = peers_[node];
  if (incarnation > peer.life) {
    peer = {.life = incarnation, .path = {}};
    peer.path.record_connection_loss(loop_.now(), Channel::kData, env_.data->traffic(node, Channel::kData));
    // Side-channel frames that were sent to the peer's old process on the data connection may be lost.
    const auto is_to_node = [node](const auto& bypass) { return bypass.first.first == node; };
    if (std::erase_if(data_plane_.sender().bypasses(), is_to_node) > 0) data_plane_.peer_lost(node);
  }
  return peer;
}

void PathProber::send_due_probes(Instant now, const PeerReport& report, Peer& peer) {
  const bool takes_probes = report.heard() && report.findings && !state_.given_up(report.node);
  const Findings& theirs = report.findings ? *report.findings : Findings();
  const uint32_t rounds = state_.rest_rounds();
  const Traffic bulk = env_.data->traffic(report.node, Channel::kBulk);
  const Traffic large = env_.data->traffic(report.node, Channel::kLarge);
  const DataPath::Situation situation{
      .now = now,
      .traffic = env_.data->traffic(report.node, Channel::kData),
      .side_bytes = bulk.sent + bulk.received + large.sent + large.received,
      .distance = report.distance,
      .interval =
          std::min(DataPath::kInterval * rounds * (data_plane_.storage().log_rests() ? 2 : 1), DataPath::kIntervalMax),
      .padded_interval = std::max(kPaddedIntervalMin, kPaddedIntervalPerPeer * state_.liveness.size()),
      .excused = !takes_probes || report.contact == PeerReport::Contact::kUnanswered || theirs.loop_lags || loop_lags_,
      .misses_our_data = std::ranges::binary_search(theirs.stalled, state_.identity.node),
      .probes_side_channels = state_.liveness.size() <= kSideProbedPeersMax};
  if (!takes_probes) return peer.path.update_without_probing(situation);
  for (const ProbeFrame& frame : peer.path.check_path_and_make_probes(situation))
    env_.data->send(report.node, frame.channel, frame.encode());
}

void PathProber::on_frame(const PeerIdentity& from, std::string_view frame) {
  Peer& peer = find_or_reset_peer_state(from.node, from.incarnation);
  if (from.incarnation != peer.life) return;
  if (const auto answer = ProbeAnswerFrame::decode(frame)) return peer.path.record_probe_answer(loop_.now(), *answer);
  const auto probe = ProbeFrame::decode(frame);
  if (!probe) return;
  env_.data->send(from.node, Channel::kData, peer.path.record_probe_and_make_answer(loop_.now(), *probe).encode());
  env_.data->flush();
}

void PathProber::connection_lost(NodeId peer, Channel channel) {
  const auto found = peers_.find(peer);
  if (found == peers_.end()) return;
  found->second.path.record_connection_loss(loop_.now(), channel, env_.data->traffic(peer, Channel::kData));
  // Update the bypasses now, so that frames which are resent after the loss avoid the blocked channel.
  update_blocked_channel_bypasses(loop_.now(), peer, found->second);
}

bool PathProber::is_delayed(NodeId peer) const {
  const auto found = peers_.find(peer);
  if (found == peers_.end()) return false;
  return found->second.path.current_round_trip_time(loop_.now()) > kClockDelayMax ||
         state_.is_slow(state_.identity.node, peer);
}

// Redirects a blocked side channel to the data connection, and back. The bypass ends only when the peer has read all
// redirected frames, or a later frame could overtake them.
void PathProber::update_blocked_channel_bypasses(Instant now, NodeId node, Peer& peer) {
  FrameSender::Bypasses& bypasses = data_plane_.sender().bypasses();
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

void PathProber::publish_probe_results() {
  LoopFindings findings{
      .told = {.on_probation = state_.network.on_probation(state_.identity.node), .outcomes = state_.outcomes},
      .late = {}};
  for (const auto& [node, peer] : peers_) {
    if (!state_.hears(node)) continue;
    if (peer.path.stalled()) findings.told.stalled.push_back(node);
    if (peer.path.blocked(Channel::kBulk) || peer.path.blocked(Channel::kLarge)) findings.told.bypassed.push_back(node);
    if (peer.path.late()) findings.late.push_back(node);
  }
  if (findings == state_.findings) return;
  state_.findings = findings;
  links_->set_findings(std::move(findings));
}

Duration PathProber::round_trip_time(NodeId peer) const {
  const auto found = peers_.find(peer);
  return found == peers_.end() ? 0 : found->second.path.current_round_trip_time(loop_.now());
}

}  // namespace cairn::server
