// What a node exchanges with other nodes.
#include <algorithm>
#include <utility>

#include "server/call/trace/trace_recorder.h"
#include "server/node/data_plane/data_plane.h"
#include "server/replica/replica.h"

namespace cairn::server {

void DataPlane::on_frame(const PeerIdentity& from, Channel /*channel*/, SharedBytes frame) {
  if (loop_.stopped() || !storage_.has_log() || node_.given_up(from.node)) return;
  switch (const auto kind = static_cast<FrameKind>(frame_kind(frame.view()))) {
    case FrameKind::kConsensus: return on_consensus(from, frame);
    case FrameKind::kSnapshotBegin:
    case FrameKind::kSnapshotChunk:
    case FrameKind::kSnapshotReply:
    case FrameKind::kSnapshotRequest:
    case FrameKind::kSnapshotResume: return snapshots_.on_frame(from.node, std::move(frame));
    case FrameKind::kConvergent: return convergent_.on_frame(from, frame.view());
    case FrameKind::kReportRequest: return reports_.on_request(from.node, frame.view());
    case FrameKind::kReport: return reports_.on_report(from.node, frame.view());
    case FrameKind::kRangeSizes:
    case FrameKind::kEvictionRanks: return size_limits().on_frame(from.node, frame.view());
    case FrameKind::kTracedEntry: return reports_.on_traced_entry(frame.view());
    case FrameKind::kCutRequest:
    case FrameKind::kCutAnswer: return cuts_.calls().on_frame(from.node, frame.view());
    case FrameKind::kRelay:
      if (const auto arrived = relay_.on_relay(from, frame)) on_command_frame(arrived->origin, arrived->inner);
      return;
    case FrameKind::kRelayLost:
      if (const auto lost = RelayLostFrame::decode(frame.view()))
        range_router_.forwarding().relay_lost(lost->to, from.node);
      return;
    default:
      if (host_.on_frame(from, kind, frame.view())) return;
      relay_.came_directly(from.node);
      on_command_frame(from, frame);
  }
}

void DataPlane::on_command_frame(const PeerIdentity& from, const SharedBytes& frame) {
  Forwarding& forwarding = range_router_.forwarding();
  switch (static_cast<FrameKind>(frame_kind(frame.view()))) {
    case FrameKind::kKnownLog:
      if (const auto log = KnownLogFrame::decode(frame.view())) range_router_.learn_log(*log);
      return;
    case FrameKind::kForwardWrite:
    case FrameKind::kForward: return range_router_.peer_commands().on_forward(from, frame);
    case FrameKind::kWithdraw: return range_router_.peer_commands().on_withdraw(from, frame);
    case FrameKind::kNotices: return pub_sub_.on_frame(from, frame.view());
    case FrameKind::kForwardPiece:
      if (const auto piece = ForwardPieceFrame::decode(frame.view())) forwarding.on_piece(from.node, *piece);
      return;
    case FrameKind::kUnderstands:
      if (const auto sent = UnderstandsFrame::decode(frame.view())) relay_.heard_features(from, sent->features);
      return;
    case FrameKind::kForwardReply:
      if (const auto reply = ForwardReplyFrame::decode(frame.view())) forwarding.on_reply(from.node, *reply);
      return;
    default: return;
  }
}

void DataPlane::on_consensus(const PeerIdentity& from, const SharedBytes& frame) {
  const auto consensus = ConsensusFrame::decode(frame);
  if (!consensus) return;
  auto message = consensus::decode_message(consensus->message);
  Replica* replica = message ? ranges_.addressed(from.node, *consensus, *message) : nullptr;
  if (replica == nullptr || replica->convergent()) return;
  // The appends of a slow leader may trickle in for minutes, and each would put the election off.
  if (node_.network.of(from.node) == Ailment::kSlow && !node_.reaches(from.node) && !replica->is_elected()) return;
  auto* append = std::get_if<consensus::AppendRequest>(&*message);
  // An append can outlive its process. The follower would take the node's next process for the leader, and sleep.
  if (append != nullptr && from.incarnation < node_.peer(from.node).incarnation) return;
  // The beginning of the log is of another time, and maybe of other slots.
  if (append != nullptr && append->prev_index.value == 0 && replica->blank())
    return snapshots_.ask(*replica, from.node);
  if (append != nullptr && !append->entries.empty() && consensus->range != kSystemRange &&
      !admission_.takes(*replica, *append)) {
    if (replica->core().leader() == from.node && replica->core().term() == append->term) return;
    append->entries.clear();  // it learns who leads, for its clients and for a snapshot
  }
  if (TracedEntries& traced = loop_.traces().entries(); traced.any()) [[unlikely]]
    traced.received(consensus->range, from.node, *message);
  replica->receive(from.node, std::move(*message));
}

void DataPlane::on_unsent(NodeId peer, Channel channel) {
  const bool bypassed = sender_.is_bypassed(peer, Channel::kLarge);
  if (!loop_.stopped()) host_.connection_lost(peer, channel);
  if (!carries_forwards(channel)) return;
  if (bypassed && channel == Channel::kLarge) return;  // Only probes were queued there.
  relay_.connection_lost(peer, channel);
  if (bypassed) relay_.connection_lost(peer, Channel::kLarge);
  if (loop_.stopped()) return;
  range_router_.forwarding().peer_unsent(peer, channel == Channel::kLarge);
  if (bypassed) range_router_.forwarding().peer_unsent(peer, true);
  convergent_.peer_lost(peer);
  cuts_.calls().peer_lost(peer);
}

void DataPlane::on_disconnected(NodeId peer, Channel channel, bool /*refused*/) {
  if (loop_.stopped()) return;
  host_.connection_lost(peer, channel);
  const auto is_lost = [&](Channel carried) {
    return carried == channel || (channel == Channel::kData && sender_.is_bypassed(peer, carried));
  };
  if (carries_forwards(channel)) {
    relay_.peer_lost(peer);
    for (const Channel carried : {Channel::kData, Channel::kLarge}) {
      if (!is_lost(carried)) continue;
      relay_.connection_lost(peer, carried);
      range_router_.peer_commands().connection_lost(peer, carried);
    }
    range_router_.peer_lost(peer);
  }
  if (is_lost(Channel::kBulk)) snapshots_.peer_lost(peer);
  if (carries_forwards(channel)) cuts_.calls().peer_lost(peer);
}

void DataPlane::on_call(std::string request, Transport::CallDone done) {
  if (loop_.stopped()) return done(Error{ErrorCode::kUnavailable, "this node is stopping"});
  host_.on_call(std::move(request), std::move(done));
}

void DataPlane::liveness_changed(NodeId peer, bool met) {
  relay_.reachable(peer, node_.peer(peer).reachable);
  if (met) {
    sender_.send(peer, UnderstandsFrame{UnderstandsFrame::kAll}.encode());
    range_router_.outdate_logs();
    pub_sub_.met(peer);
    if (node_.draining) sender_.send(peer, LeavingFrame{LeavingFrame::Stage::kDraining}.encode());
  }
  ranges_.stir();
  convergent_.liveness_changed(peer, met);
  for (const auto& [range, replica] : ranges_.all()) replica->step(consensus::LivenessChanged{peer});
}

void DataPlane::peer_lost(NodeId peer) {
  range_router_.peer_lost(peer);
  relay_.peer_lost(peer);
  snapshots_.peer_lost(peer);
  cuts_.calls().peer_lost(peer);
}

// It does not go by the directory: a node that joins reaches its peers before it has their rows.
void DataPlane::send_to_all(const std::string& frame) {
  for (const auto& [id, report] : node_.liveness) {
    if (report.liveness.reachable) sender_.send(id, frame);
  }
}

bool DataPlane::owes_peers() {
  if (range_router_.peer_commands().owes_answers() || convergent_.owes_peers()) return true;
  return std::any_of(node_.liveness.begin(), node_.liveness.end(), [this](const auto& entry) {
    const auto& [node, report] = entry;
    if (!report.liveness.reachable) return false;
    if (relay_.understands(node, UnderstandsFrame::kLeaving) && !node_.leaving.noted(node)) return true;
    return sender_.queued(node) > 0;
  });
}

}  // namespace cairn::server
