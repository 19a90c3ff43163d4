#include "server/routing/forwarded_command_server.h"

#include "server/call/internal_commands.h"
#include "server/call/trace/trace_recorder.h"
#include "server/cluster/state/node_state.h"
#include "server/ranges/ranges.h"
#include "server/replica/replica.h"
#include "server/resp/messages.h"
#include "server/resp/reply_limit.h"
#include "server/routing/range_router.h"

namespace cairn::server {
namespace {
// Of frames that a peer has not taken: above it the next command of that peer waits.
constexpr uint64_t kReplyQueueMax = 32u << 20;
constexpr Duration kReplyQueueLook = kMillisecond;
constexpr Duration kLongReplyLook = kMillisecond;
constexpr size_t kToldMax = 10'000;
constexpr size_t kSpareArgumentsMax = 1024;
// A peer that cannot read pieces drops the connection at a longer frame, and asks again.
constexpr size_t kWholeReplyMax = kFrameBytesMax - 1024;
constexpr std::string_view kReplyTooLongForPeer =
    "-ERR the command was run, but its reply takes more than 83886080 bytes, which this node, of an older version than "
    "the one that leads the key's range, cannot take: ask the other node, or for the reply in parts\r\n";
}  // namespace

void ForwardedCommandServer::connection_lost(NodeId peer, Channel channel) {
  if (channel == Channel::kLarge) {
    long_replies_.forget(peer);
  } else if (channel == Channel::kData) {
    refused_.forget(peer);
    deferred_forwards_.erase(peer);
  }
}

// Large replies must not pile up for a peer faster than it takes them.
void ForwardedCommandServer::on_forward(const PeerIdentity& from, const SharedBytes& bytes) {
  const auto deferred = deferred_forwards_.find(from.node);
  const bool room =
      sender_.queued(relay_.hop_back(from.node)) <= kReplyQueueMax && long_replies_.bytes() <= kReplyBytesMax;
  if (deferred == deferred_forwards_.end() && room) return run_forward(from, bytes);
  deferred_forwards_[from.node].emplace_back(from, bytes);
  if (std::exchange(deferred_armed_, true)) return;
  loop_.run_after(kReplyQueueLook, [this] {
    deferred_armed_ = false;
    for (const auto& [node, frames] : std::exchange(deferred_forwards_, {})) {
      for (const auto& [sender, frame] : frames) on_forward(sender, frame);
    }
  });
}

// Its node tries again; what that connection sent after it comes back too (target.sequence = its session).
void ForwardedCommandServer::refuse(const ReplyTarget& target, RangeId range, NodeId leader) {
  refused_.refuse(target, range);
  if (target.trace != 0) loop_.traces().add_reply(target.trace, TraceStepKind::kRefused, target.node, target.id);
  send_reply(target.node, ForwardReplyFrame{target.id, ForwardReplyFrame::Status::kRefused, leader, {}}.encode());
}

void ForwardedCommandServer::on_withdraw(const PeerIdentity& from, const SharedBytes& bytes) {
  const auto frame = WithdrawFrame::decode(bytes.view());
  if (!frame) return;
  range_router_.withdraw(from.node, frame->session, frame->gone);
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

void ForwardedCommandServer::run_forward(const PeerIdentity& from, const SharedBytes& bytes) {
  if (frame_kind(bytes.view()) == static_cast<uint8_t>(FrameKind::kWithdraw)) return on_withdraw(from, bytes);
  auto frame = ForwardFrame::decode(bytes.view(), std::move(spare_argv_));
  if (!frame) return;
  relay_.command_came(from);
  const ReplyTarget target{{ReplyTarget::Kind::kPeer, from.node, frame->request, frame->session, frame->epoch},
                           frame->consistency,
                           frame->terms.has_value(),
                           frame->no_touch,
                           frame->trace};
  Replica* replica = ranges_.find(frame->range);
  KeyPlace place{replica != nullptr ? replica->keyspace() : KeyspaceId{}, frame->slot, frame->database};
  place.needs_all_keys = frame->needs_all_keys;
  const CommandCall call{find_any_command(frame->argv.front()), frame->argv, place, frame->proto, target};
  if (target.trace != 0 && call.spec != nullptr) [[unlikely]] {
    loop_.traces().add_arrival(target.trace, frame->range, from.node, call_noun(*call.spec),
                               message_id(TracedMessage::kCommand, frame->request));
  }
  const bool leads = replica != nullptr && replica->leads();
  if (leads && frame->terms) tell_log(*replica, from.node, &*frame->terms);
  if (leads && call.spec == &kAttemptCommand && node_.directory.level() >= kWriteReceiptsLevel)
    tell_log(*replica, from.node);
  const bool barred = leads && frame->terms && !replica->admits(target, frame->terms->term, frame->terms->floor);
  range_router_.serve(frame->range, call, refused_.refused(target, frame->range) || barred || may_be_abandoned(call));
  if (frame->argv.capacity() <= kSpareArgumentsMax) spare_argv_ = std::move(frame->argv);
}

// After a standstill, the WithdrawFrame of a write may lie unread behind it. So the write is refused, and its origin
// sends it again only if the client still waits.
bool ForwardedCommandServer::may_be_abandoned(const CommandCall& call) {
  if (call.spec == nullptr || (call.spec->flags & kWrite) == 0) return false;
  (void)standstill_.look(loop_.now());
  return standstill_.has_backlog();
}

// A replica that has started behind the commit that an origin knows cannot tell it what became of its writes. An
// origin without a replica learns of commits only here.
void ForwardedCommandServer::tell_log(const Replica& leader, NodeId origin, const ForwardFrame::Terms* known) {
  const consensus::ReplicatedLog& core = leader.core();
  const LogIndex commit = core.commit_index();
  if (known == nullptr || known->term == core.term()) {
    if ((known != nullptr && known->commit >= commit) || core.configuration().find(origin) != nullptr) return;
    if (told_.size() >= kToldMax) told_.clear();
    if (std::exchange(told_[{origin, leader.range()}], commit) == commit) return;
  }
  send_reply(origin, KnownLogFrame{leader.range(), core.term(), commit}.encode());
}

void ForwardedCommandServer::answer(const ReplyTarget& target, std::string_view reply) {
  if (target.trace != 0) [[unlikely]]
    loop_.traces().add_reply(target.trace, TraceStepKind::kReplySent, target.node, target.id);
  const bool pieces = relay_.takes_pieces(target.node);
  if (reply.size() > LargeReplySender::kPieceBytes && pieces && reply.size() <= kReplyBytesMax) {
    long_replies_.add(target.node, target.sequence, target.id, std::string(reply));
    node_.memory->reserve(long_replies_memory_, MemoryConsumer::kConnections, long_replies_.bytes());
    if (!long_replies_armed_) send_long_replies();
    return;
  }
  static const std::string kTooLong = error_reply(kReplyTooLong);
  ForwardReplyFrame frame;
  frame.request = target.id;
  frame.reply = reply.size() <= kWholeReplyMax ? reply : pieces ? std::string_view(kTooLong) : kReplyTooLongForPeer;
  send_reply(target.node, frame.encode());
}

// An empty piece of the reply gives the command more time, also on nodes of earlier versions.
void ForwardedCommandServer::still_queued(const ReplyTarget& target) {
  if (relay_.takes_pieces(target.node)) send_reply(target.node, ForwardPieceFrame{target.id, 1, 0, {}}.encode());
}

// What the connections have room for now, and the rest as they take it.
void ForwardedCommandServer::send_long_replies() {
  long_replies_.send_next([this](NodeId to) { return sender_.queued(relay_.hop_back(to), Channel::kLarge); },
                          [this](NodeId to, std::string frame) {
                            relay_.send({to, relay_.hop_back(to), true}, std::move(frame));
                          });
  node_.memory->reserve(long_replies_memory_, MemoryConsumer::kConnections, long_replies_.bytes());
  long_replies_armed_ = !long_replies_.empty();
  if (long_replies_armed_) loop_.run_after(kLongReplyLook, [this] { send_long_replies(); });
}

void ForwardedCommandServer::send_reply(NodeId to, std::string frame) {
  const bool large = frame.size() > kLargeFrameBytes;
  relay_.send({to, relay_.hop_back(to), large}, std::move(frame));
}

}  // namespace cairn::server
