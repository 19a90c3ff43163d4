// The part of DataPlane that dispatches frames from peers, and handles lost connections.
#include <algorithm>
#include <utility>

#include "server/call/trace/trace_recorder.h"
#include "server/node/data_plane/data_plane.h"
#include "server/replica/replica.h"

namespace cairn::server {

namespace {
// The frames of commands, of their answers and of Pub/Sub. Only these may come through a relay.
bool is_command_or_pubsub_frame(std::string_view frame) {
  constexpr FrameKind kKinds[] = {FrameKind::kForward,      FrameKind::kForwardWrite, FrameKind::kForwardReply,
                                  FrameKind::kForwardPiece, FrameKind::kWithdraw,     FrameKind::kKnownLog,
                                  FrameKind::kGreeting,     FrameKind::kNotices,      FrameKind::kCommandBundle,
                                  FrameKind::kReplyBundle,  FrameKind::kScriptText,   FrameKind::kForwardWithoutTexts};
  return std::ranges::find(kKinds, static_cast<FrameKind>(frame_kind(frame))) != std::end(kKinds);
}
}  // namespace

void DataPlane::on_frame(const PeerIdentity& from, Channel /*channel*/, SharedBytes frame) {
  if (loop_.stopped() || !storage().has_log() || node_.given_up(from.node)) return;
  loop_.check_for_clock_jump();
  if (is_command_or_pubsub_frame(frame.view())) routing_.relay().came_directly(from.node);
  dispatch_frame(from, std::move(frame));
}

// The switch has no default, so the compiler names a kind that nobody takes. A kind of a newer build is ignored.
void DataPlane::dispatch_frame(const PeerIdentity& from, SharedBytes frame) {
  const std::string_view bytes = frame.view();
  RangeRouter& router = range_router();
  switch (static_cast<FrameKind>(frame_kind(bytes))) {
    case FrameKind::kConsensus: return deliver_consensus_frame(from, frame);
    case FrameKind::kWitnessRequest: return driver_.read_rounds().answer_request(from.node, bytes);
    case FrameKind::kWitnessReply: return driver_.read_rounds().take_reply(from, bytes);
    case FrameKind::kSnapshotBegin:
    case FrameKind::kSnapshotChunk:
    case FrameKind::kSnapshotReply:
    case FrameKind::kSnapshotRequest:
    case FrameKind::kSnapshotResume: return snapshots().on_frame(from.node, std::move(frame));
    case FrameKind::kConvergent: return convergent().dispatch_peer_frame(from, bytes);

    case FrameKind::kCommandBundle:
    case FrameKind::kScriptText:
    case FrameKind::kForwardWithoutTexts:
    case FrameKind::kForwardWrite:
    case FrameKind::kForward: return router.peer_commands().dispatch_or_defer_frame(from, frame);
    case FrameKind::kWithdraw: return router.peer_commands().cancel_closed_client_commands(from, frame);
    case FrameKind::kForwardReply:
      if (const auto reply = ForwardReplyFrame::decode(bytes)) router.forwarding().on_reply(from.node, *reply);
      return;
    case FrameKind::kReplyBundle:
      return for_each_bundled(bytes, [&](std::string_view bundled) {
        if (const auto reply = ForwardReplyFrame::decode(bundled)) router.forwarding().on_reply(from.node, *reply);
      });
    case FrameKind::kForwardPiece:
      if (const auto piece = ForwardPieceFrame::decode(bytes)) router.forwarding().on_piece(from.node, *piece);
      return;
    case FrameKind::kKnownLog:
      if (const auto log = KnownLogFrame::decode(bytes)) router.learn_log(*log);
      return;
    case FrameKind::kGreeting: return routing_.relay().note_greeting(from);
    case FrameKind::kRelay:
      if (auto arrived = routing_.relay().unwrap_or_forward_frame(from, frame);
          arrived && is_command_or_pubsub_frame(arrived->inner.view()))
        dispatch_frame(arrived->origin, std::move(arrived->inner));
      return;
    case FrameKind::kRelayLost:
      if (const auto lost = RelayLostFrame::decode(bytes)) on_relay_lost(from.node, lost->to);
      return;

    case FrameKind::kNotices: return coordination_.pub_sub().on_notices_frame(from, bytes);
    case FrameKind::kRangeSizes:
    case FrameKind::kEvictionRanks: return size_limits().pass_peer_report_to_evictor(from.node, bytes);
    case FrameKind::kCutRequest:
    case FrameKind::kCutAnswer: return cuts().calls().on_request_or_reply_frame(from.node, bytes);

    case FrameKind::kReportRequest: return reports_.answer_report_request(from.node, bytes);
    case FrameKind::kReport: return reports_.collect_peer_report(from.node, bytes);
    case FrameKind::kTracedEntry: return reports_.record_traced_entry_announcement(bytes);
    case FrameKind::kHealth: return host_.on_health(from, bytes);
    case FrameKind::kProbe:
    case FrameKind::kProbeAnswer: return host_.on_probe(from, bytes);
    case FrameKind::kLeaving: return host_.on_leaving(from, bytes);
    case FrameKind::kRangeFacts: return host_.on_range_facts(from, bytes);
    case FrameKind::kClusterClient: return host_.on_cluster_client(bytes);

    // These kinds travel on the link channel or in calls, and never on the data transport.
    case FrameKind::kHeartbeat:
    case FrameKind::kHeartbeatReply:
    case FrameKind::kFindings:
    case FrameKind::kJoin:
    case FrameKind::kJoinReply:
    case FrameKind::kLife:
    case FrameKind::kLifeReply: return;
  }
}

void DataPlane::deliver_consensus_frame(const PeerIdentity& from, const SharedBytes& frame) {
  const auto consensus = ConsensusFrame::decode(frame);
  if (!consensus) return;
  auto message = consensus::decode_message(consensus->message);
  Replica* replica = message ? ranges().find_message_recipient(from.node, *consensus, *message) : nullptr;
  if (replica == nullptr || replica->convergent()) return;
  // Ignore a slow leader that is being deposed. Its appends may trickle in for minutes, and each would postpone the
  // election.
  if (node_.network.of(from.node) == Ailment::kSlow && !node_.reaches(from.node) && !replica->is_elected()) return;
  auto* append = std::get_if<consensus::AppendRequest>(&*message);
  // Drop an append from before the sender's restart. The follower would take the new process for the leader, and start
  // no election.
  if (append != nullptr && from.incarnation < node_.peer(from.node).incarnation) return;
  // The cluster level rises when all members have acknowledged an entry (LevelUpgrade). A process whose start the link
  // has not seen yet may be of the previous release, while the report of its predecessor still counts.
  if (consensus->range == kSystemRange && node_.level() < kBuildLevel && replica->leads() && node_.reaches(from.node) &&
      from.incarnation > node_.peer(from.node).incarnation)
    return;
  // A blank replica needs a snapshot. It cannot replay the log from the start, when the range may have had other slots.
  // Nor can it continue from rows that have outlived its log, because it does not know the descriptor of that time.
  // A damaged replica applies nothing until its snapshot comes, and its acknowledgements may be needed for a quorum.
  if (append != nullptr && replica->blank() &&
      append->prev_index <= (replica->core().damaged() ? LogIndex{} : replica->tablet().applied().index))
    return snapshots().ask(*replica, from.node);
  if (append != nullptr && !append->entries.empty() && consensus->range != kSystemRange &&
      !admission_.has_space_for_append(*replica, *append)) {
    if (replica->core().leader() == from.node && replica->core().term() == append->term) return;
    append->entries.clear();  // The empty append still tells the replica who leads.
  }
  if (TracedEntries& traced = loop_.traces().entries(); traced.any()) [[unlikely]]
    traced.record_incoming_message(consensus->range, from.node, *message);
  replica->receive(from.node, std::move(*message));
}

// Handles a RelayLostFrame. If the sender names itself, any of its replies may be lost, including those that this node
// was to relay. Its connections are still open, so their state is kept.
void DataPlane::on_relay_lost(NodeId from, NodeId to) {
  if (to != from) return range_router().forwarding().relay_lost(to, from);
  notify_peer_loss({.peer = from, .cause = PeerLoss::Cause::kUnreachable, .bulk = false});
}

void DataPlane::on_unsent(NodeId peer, Channel channel) {
  if (channel == Channel::kData) sender_.drop_bundled_commands(peer);
  const bool dropped_large = channel == Channel::kLarge && sender_.forget_large_frames(peer);
  // While the frames of a side channel take the data connection, only probes are queued for their own.
  const auto is_lost = [&](Channel side) {
    return channel == (sender_.is_bypassed(peer, side) ? Channel::kData : side);
  };
  const PeerLoss loss{peer, PeerLoss::Cause::kUnsent, channel == Channel::kData, is_lost(Channel::kLarge),
                      is_lost(Channel::kBulk)};
  if (!loop_.stopped()) host_.connection_lost(peer, channel);
  notify_peer_loss(loss);
  if (!dropped_large || loop_.stopped()) return;
  // Answers and relayed commands may be among the dropped frames, and other nodes would wait for them until a timeout.
  // So both ends act as if the large connection had broken. The peer learns of it over the data connection.
  sender_.send(peer, RelayLostFrame{node_.identity.node}.encode());
  notify_peer_loss({.peer = peer, .cause = PeerLoss::Cause::kDisconnected, .data = false, .bulk = false});
}

void DataPlane::on_disconnected(NodeId peer, Channel channel, bool /*refused*/) {
  if (loop_.stopped()) return;
  if (channel == Channel::kData) sender_.drop_bundled_commands(peer);
  host_.connection_lost(peer, channel);
  const auto is_lost = [&](Channel carried) {
    return carried == channel || (channel == Channel::kData && sender_.is_bypassed(peer, carried));
  };
  notify_peer_loss({peer, PeerLoss::Cause::kDisconnected, is_lost(Channel::kData), is_lost(Channel::kLarge),
                    is_lost(Channel::kBulk)});
}

// Routing is notified first. Otherwise commands that the other components send in reaction would be treated as lost
// too.
void DataPlane::notify_peer_loss(const PeerLoss& loss) {
  routing_.propagate_peer_loss(loss);
  if (loop_.stopped()) return;
  range_store_.on_peer_connection_lost(loss);
  coordination_.on_peer_lost(loss);
}

void DataPlane::on_call(std::string request, Transport::CallDone done) {
  if (loop_.stopped()) return done(Error{ErrorCode::kUnavailable, "this node is stopping"});
  host_.on_call(std::move(request), std::move(done));
}

void DataPlane::liveness_changed(NodeId peer, bool newly_connected) {
  routing_.update_reachability_and_announce(peer, newly_connected);
  coordination_.on_peer_liveness_changed(peer, newly_connected);
  if (newly_connected && node_.draining) sender_.send(peer, LeavingFrame{LeavingFrame::Stage::kDraining}.encode());
  range_store_.notify_replicas_of_liveness(peer, newly_connected);
}

// Uses the heartbeat state instead of the directory, because a joining node reaches its peers before it has their
// records.
void DataPlane::send_to_all(const std::string& frame) {
  for (const auto& [id, report] : node_.liveness) {
    if (report.liveness.reachable) sender_.send(id, frame);
  }
}

bool DataPlane::owes_peers() {
  return routing_.must_await_peers_before_exit() || range_store_.owes_peers() ||
         coordination_.pub_sub().owes_messages() || std::ranges::any_of(node_.liveness, [this](const auto& entry) {
           return entry.second.liveness.reachable && sender_.queued(entry.first) > 0;
         });
}

}  // namespace cairn::server
