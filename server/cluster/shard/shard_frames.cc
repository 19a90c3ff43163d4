// What a shard exchanges with other nodes.
#include <algorithm>
#include <utility>

#include "server/cluster/duties/health.h"
#include "server/cluster/shard/shard.h"
#include "server/replica/replica.h"

namespace cairn::server {

void Shard::on_frame(const PeerIdentity& from, Channel channel, SharedBytes frame) {
  if (stopped_ || !log_ || node_.given_up(from.node)) return;
  if (channel == Channel::kBulk) {
    snapshots_.on_frame(from.node, std::move(frame));
    return;
  }
  constexpr std::pair<FrameKind, void (Shard::*)(const PeerIdentity&, const SharedBytes&)> kHandlers[] = {
      {FrameKind::kConsensus, &Shard::on_consensus},
      {FrameKind::kRelay, &Shard::on_relay},
      {FrameKind::kRelayLost, &Shard::on_relay},
  };
  const auto kind = static_cast<FrameKind>(frame_kind(frame.view()));
  for (const auto& [handled, handler] : kHandlers) {
    if (handled == kind) return (this->*handler)(from, frame);
  }
  if (kind == FrameKind::kConvergent) return convergent_.on_frame(from, frame.view());
  if (host_.on_frame(from, kind, frame.view())) return;
  relay_.came_directly(from.node);
  router_.on_frame(from, frame);
}

void Shard::on_consensus(const PeerIdentity& from, const SharedBytes& frame) {
  const auto consensus = ConsensusFrame::decode(frame);
  if (!consensus) return;
  auto message = consensus::decode_message(consensus->message);
  Replica* replica = message ? ranges_.addressed(from.node, *consensus, *message) : nullptr;
  if (replica == nullptr || replica->convergent()) return;
  auto* append = std::get_if<consensus::AppendRequest>(&*message);
  // An append can outlive its process. The follower would take the node's next process for the leader, and sleep.
  if (append != nullptr && from.incarnation < node_.peer(from.node).incarnation) return;
  // The beginning of the log is of another time, and maybe of other slots.
  if (append != nullptr && append->prev_index.value == 0 && replica->blank())
    return snapshots_.ask(*replica, from.node);
  // A follower whose flushes lag takes nothing more either: its leader sends it again, and the others go on.
  if (append != nullptr && !append->entries.empty() && consensus->range != kSystemRange &&
      (!has_memory() || !host_.health().takes(*replica, *append))) {
    if (replica->core().leader() == from.node && replica->core().term() == append->term) return;
    append->entries.clear();  // it learns who leads, for its clients and for a snapshot
  }
  replica->receive(from.node, std::move(*message));
}

void Shard::on_relay(const PeerIdentity& from, const SharedBytes& frame) { relay_.on_relay(from, frame); }

void Shard::on_unsent(NodeId peer, Channel channel) { router_.on_unsent(peer, channel); }

void Shard::on_disconnected(NodeId peer, Channel channel, bool /*refused*/) {
  if (stopped_) return;
  if (carries_forwards(channel)) relay_.peer_lost(peer);
  router_.on_disconnected(peer, channel);
  if (channel == Channel::kBulk) snapshots_.peer_lost(peer);
}

void Shard::on_call(std::string request, Transport::CallDone done) {
  if (stopped_) return done(Error{ErrorCode::kUnavailable, "this node is stopping"});
  host_.on_call(std::move(request), std::move(done));
}

void Shard::send(NodeId to, RangeId range, ReplicaId from, ReplicaId to_replica, const consensus::Message& message) {
  if (host_.health().keeps_back(range, to, message)) return;
  if (to_replica.value == 0) to_replica = ranges_.replica_id(range, to, message);
  if (to_replica.value == 0) return;
  std::string frame;
  ConsensusFrame::encode_header(frame, range, from, to_replica);
  consensus::encode_message(frame, message);
  send_data(to, std::move(frame), false);
}

void Shard::send_data(NodeId to, std::string frame, bool large) {
  metrics_.frames.add_owned();
  env_.data->send(to, large ? Channel::kLarge : Channel::kData, std::move(frame));
  transport_dirty_ = true;
}

void Shard::send_bulk(NodeId to, std::string frame) {
  env_.data->send(to, Channel::kBulk, std::move(frame));
  env_.data->flush();
}

void Shard::liveness_changed(NodeId peer, bool met) {
  relay_.reachable(peer, node_.peer(peer).reachable);
  ranges_.stir();
  convergent_.liveness_changed(peer, met);
  if (met) {
    send_data(peer, UnderstandsFrame{UnderstandsFrame::kAll}.encode(), false);
    messaging_.met(peer);
    if (node_.draining) send_data(peer, LeavingFrame{LeavingFrame::Stage::kDraining}.encode(), false);
  }
  for (const auto& [range, replica] : ranges_.all()) replica->step(consensus::LivenessChanged{peer});
}

void Shard::peer_lost(NodeId peer) {
  router_.peer_lost(peer);
  relay_.peer_lost(peer);
  snapshots_.peer_lost(peer);
}

bool Shard::owes_peers() const {
  if (router_.owes_answers() || convergent_.owes_peers()) return true;
  return std::any_of(node_.liveness.begin(), node_.liveness.end(), [this](const auto& entry) {
    const auto& [node, report] = entry;
    if (!report.liveness.reachable) return false;
    if (router_.understands(node, UnderstandsFrame::kLeaving) && !node_.leaving.noted(node)) return true;
    return env_.data->queued_bytes(node, Channel::kData) + env_.data->queued_bytes(node, Channel::kLarge) > 0;
  });
}

}  // namespace cairn::server
