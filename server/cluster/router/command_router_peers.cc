// Commands that other nodes have forwarded, and the answers to them.
#include <algorithm>

#include "server/cluster/router/command_router.h"
#include "server/cluster/shard/shard.h"
#include "server/replica/replica.h"
#include "server/resp/reply_limit.h"

namespace cairn::server {
namespace {
// Of frames that a peer has not taken: above it the next command of that peer waits.
constexpr uint64_t kReplyQueueMax = 32u << 20;
constexpr Duration kReplyQueueLook = kMillisecond;
constexpr Duration kLongReplyLook = kMillisecond;
// A peer that cannot read pieces drops the connection at a longer frame, and asks again.
constexpr size_t kWholeReplyMax = kFrameBytesMax - 1024;
constexpr std::string_view kReplyTooLongForPeer =
    "-ERR the command was run, but its reply takes more than 83886080 bytes, which this node, of an older version than "
    "the one that leads the key's range, cannot take: ask the other node, or for the reply in parts\r\n";
}  // namespace

void CommandRouter::on_frame(const PeerIdentity& from, const SharedBytes& frame) {
  switch (static_cast<FrameKind>(frame_kind(frame.view()))) {
    case FrameKind::kForward: on_forward(from, frame); return;
    case FrameKind::kWithdraw: on_withdraw(from, frame); return;
    case FrameKind::kNotices: shard_.messaging_.on_frame(from, frame.view()); return;
    case FrameKind::kForwardPiece:
      if (const auto piece = ForwardPieceFrame::decode(frame.view())) forwarding_.on_piece(from.node, *piece);
      return;
    case FrameKind::kUnderstands:
      if (const auto sent = UnderstandsFrame::decode(frame.view()))
        understands_[from.node] = {from.incarnation, sent->features};
      return;
    case FrameKind::kForwardReply:
      if (const auto reply = ForwardReplyFrame::decode(frame.view())) forwarding_.on_reply(from.node, *reply);
      return;
    default: return;
  }
}

void CommandRouter::on_unsent(NodeId peer, Channel channel) {
  forget_told(peer, channel);
  if (shard_.stopped_) return;
  forwarding_.peer_unsent(peer, channel == Channel::kLarge);
  shard_.convergent_.peer_lost(peer);
}

void CommandRouter::on_disconnected(NodeId peer, Channel channel) {
  forget_told(peer, channel);
  if (channel == Channel::kLarge) {
    long_replies_.forget(peer);
  } else if (channel == Channel::kData) {
    refused_.forget(peer);
    deferred_forwards_.erase(peer);
  }
  if (carries_forwards(channel)) peer_lost(peer);
}

void CommandRouter::forget_told(NodeId hop, Channel channel) {
  if (!carries_forwards(channel)) return;
  std::erase_if(told_,
                [&](const ForwardWay& way) { return way.hop == hop && way.large == (channel == Channel::kLarge); });
}

// Large replies must not pile up for a peer faster than it takes them.
void CommandRouter::on_forward(const PeerIdentity& from, const SharedBytes& bytes) {
  const auto deferred = deferred_forwards_.find(from.node);
  const NodeId back = shard_.relay_.hop_back(from.node);
  const uint64_t queued =
      shard_.env_.data->queued_bytes(back, Channel::kData) + shard_.env_.data->queued_bytes(back, Channel::kLarge);
  const bool room = queued <= kReplyQueueMax && long_replies_.bytes() <= kReplyBytesMax;
  if (deferred == deferred_forwards_.end() && room) return run_forward(from, bytes);
  deferred_forwards_[from.node].emplace_back(from, bytes);
  if (std::exchange(deferred_armed_, true)) return;
  shard_.run_after(kReplyQueueLook, [this] { run_deferred_forwards(); });
}

void CommandRouter::run_deferred_forwards() {
  deferred_armed_ = false;
  auto waiting = std::exchange(deferred_forwards_, {});
  for (auto& [node, frames] : waiting) {
    for (auto& [from, bytes] : frames) on_forward(from, bytes);
  }
}

// Its node tries again; what that connection sent after it comes back too (target.sequence = its session).
void CommandRouter::refuse(const ReplyTarget& target, RangeId range, NodeId leader) {
  ForwardReplyFrame frame;
  frame.request = target.id;
  frame.status = ForwardReplyFrame::Status::kRefused;
  frame.leader = leader;
  refused_.refuse(target, range);
  send_reply(target.node, frame.encode());
}

void CommandRouter::on_withdraw(const PeerIdentity& from, const SharedBytes& bytes) {
  const auto frame = WithdrawFrame::decode(bytes.view());
  if (!frame) return;
  withdraw(from.node, frame->session, frame->gone);
  if (frame->gone) long_replies_.forget(from.node, frame->session);
  const auto deferred = deferred_forwards_.find(from.node);
  if (deferred == deferred_forwards_.end()) return;
  if (frame->gone) {
    std::erase_if(deferred->second, [&](const auto& waiting) {
      const auto command = ForwardFrame::decode(waiting.second.view());
      return command && command->session == frame->session;
    });
  } else {
    deferred->second.emplace_back(from, bytes);  // again behind the commands in front of it
  }
}

void CommandRouter::run_forward(const PeerIdentity& from, const SharedBytes& bytes) {
  if (frame_kind(bytes.view()) == static_cast<uint8_t>(FrameKind::kWithdraw)) return on_withdraw(from, bytes);
  const auto frame = ForwardFrame::decode(bytes.view());
  if (!frame) return;
  // Another life of the peer may be of another version.
  if (const auto known = understands_.find(from.node);
      known != understands_.end() && known->second.first != from.incarnation) {
    understands_.erase(known);
  }
  const ReplyTarget target{ReplyTarget::Kind::kPeer, from.node,    frame->request,
                           frame->session,           frame->epoch, frame->consistency};
  const CommandSpec* spec = find_any_command(frame->argv.front());
  Replica* replica = find_replica(frame->range);
  const KeyPlace place{replica != nullptr ? replica->keyspace() : KeyspaceId{}, frame->slot, frame->database};
  const CommandCall call{spec, frame->argv, place, frame->proto, target};
  if (spec == nullptr || replica == nullptr || !takes(*replica, call) || refused_.refused(target, frame->range)) {
    if (is_convergent(frame->range))
      return refuse(target, frame->range, shard_.convergent_.origin_after_this(frame->range));
    return refuse(target, frame->range, replica != nullptr ? replica->core().leader() : NodeId{});
  }
  if (replica->convergent() && shard_.convergent_.execute(call, frame->range)) return;
  std::string bytes_out;
  RespWriter reply(bytes_out, frame->proto);
  if (replica->execute(call, reply)) deliver(call.target, bytes_out);
}

void CommandRouter::reply_to_peer(const ReplyTarget& target, std::string_view reply) {
  const auto peer = understands_.find(target.node);
  const bool pieces = peer != understands_.end() && (peer->second.second & UnderstandsFrame::kPieces) != 0;
  if (reply.size() > LongReplies::kPieceBytes && pieces && reply.size() <= kReplyBytesMax) {
    long_replies_.add(target.node, target.sequence, target.id, std::string(reply));
    if (!long_replies_armed_) send_long_replies();
    return;
  }
  const std::string too_long = "-" + std::string(kReplyTooLong) + "\r\n";
  ForwardReplyFrame frame;
  frame.request = target.id;
  frame.reply = reply.size() <= kWholeReplyMax ? reply : pieces ? std::string_view(too_long) : kReplyTooLongForPeer;
  send_reply(target.node, frame.encode());
}

// What the connections have room for now, and the rest as they take it.
void CommandRouter::send_long_replies() {
  long_replies_.send_next(
      [this](NodeId to) { return shard_.env_.data->queued_bytes(shard_.relay_.hop_back(to), Channel::kLarge); },
      [this](NodeId to, std::string frame) {
        shard_.relay_.send(to, shard_.relay_.hop_back(to), std::move(frame), true);
      });
  long_replies_armed_ = !long_replies_.empty();
  if (!long_replies_armed_) return;
  shard_.run_after(kLongReplyLook, [this] { send_long_replies(); });
}

void CommandRouter::send_forward(const ForwardWay& way, std::string frame) {
  if (told_.insert(way).second) {
    shard_.relay_.send(way.to, way.hop, UnderstandsFrame{UnderstandsFrame::kAll}.encode(), way.large);
  }
  shard_.relay_.send(way.to, way.hop, std::move(frame), way.large);
}

void CommandRouter::send_withdraw(const ForwardWay& way, uint64_t session, bool gone) {
  shard_.relay_.send(way.to, way.hop, WithdrawFrame{session, gone}.encode(), way.large);
}

void CommandRouter::send_reply(NodeId to, std::string frame) {
  const bool large = frame.size() > kLargeFrameBytes;
  shard_.relay_.send(to, shard_.relay_.hop_back(to), std::move(frame), large);
}

bool CommandRouter::understands(NodeId node, uint64_t feature) const {
  const auto known = understands_.find(node);
  return known != understands_.end() && known->second.first == node_.peer(node).incarnation &&
         (known->second.second & feature) != 0;
}

}  // namespace cairn::server
