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
// While more than this many bytes are queued for a peer, its further commands are deferred.
constexpr uint64_t kReplyQueueMax = 32u << 20;
constexpr Duration kReplyQueueLook = kMillisecond;
constexpr Duration kLongReplyLook = kMillisecond;
// Within a bundle, the send queue is checked again after this many bytes of replies.
constexpr uint64_t kAnsweredBetweenLooks = 256U << 10U;
constexpr size_t kToldMax = 10'000;
constexpr size_t kSpareArgumentsMax = 1024;

// Returns nothing for a frame of another kind.
std::optional<ForwardFrame> deferred_command(std::string_view bytes) {
  const auto outer = ForwardWithoutTextsFrame::decode(bytes);
  return ForwardFrame::decode(outer ? outer->inner : bytes);
}
}  // namespace

void ForwardedCommandServer::tick() {
  const Instant now = loop_.now();
  (void)standstill_.look(now);
  refused_.forget_old_refusals(now);
}

void ForwardedCommandServer::drop_connection_state(NodeId peer, Channel channel) {
  if (channel == Channel::kLarge) {
    long_replies_.drop_replies_to_peer(peer);
  } else if (channel == Channel::kData) {
    refuse_deferred_commands(peer);
    texts_.drop_texts_of_peer(peer);
    account_script_memory();
  }
}

// The peer may have died, and a blocking command would then pop an element for nobody. But it may also reach this node
// through a relay, so the commands cannot be dropped silently: later ones of their connections would overtake them.
void ForwardedCommandServer::refuse_deferred_commands(NodeId from) {
  const auto deferred = deferred_forwards_.extract(from);
  if (!deferred) return;
  for (const auto& [sender, bytes] : deferred.mapped()) {
    const std::optional<ForwardFrame> frame = deferred_command(bytes.view());
    if (!frame) continue;
    refuse_command_and_stream({{ReplyTarget::Kind::kPeer, from, frame->request, frame->session, frame->epoch}},
                              frame->range, node_.identity.node);
  }
}

// Large replies must not pile up for a peer faster than it takes them.
bool ForwardedCommandServer::has_excess_reply_backlog(NodeId from) const {
  return deferred_forwards_.contains(from) || sender_.queued(relay_.first_hop_for_reply(from)) > kReplyQueueMax ||
         long_replies_.bytes() > kReplyBytesMax;
}

void ForwardedCommandServer::dispatch_or_defer_frame(const PeerIdentity& from, const SharedBytes& bytes) {
  const auto kind = static_cast<FrameKind>(frame_kind(bytes.view()));
  bool defers = has_excess_reply_backlog(from.node);
  if (kind == FrameKind::kWithdraw)
    return defers ? queue_frame_for_retry(from, bytes) : cancel_closed_client_commands(from, bytes);
  if (kind != FrameKind::kCommandBundle)
    return defers ? queue_frame_for_retry(from, bytes) : run_command_or_cache_script(from, bytes.view());
  uint64_t looked_at = answered_bytes_;
  for_each_bundled(bytes.view(), [&](std::string_view frame) {
    if (!defers && answered_bytes_ - looked_at > kAnsweredBetweenLooks) {
      looked_at = answered_bytes_;
      defers = has_excess_reply_backlog(from.node);
    }
    if (!defers) return run_command_or_cache_script(from, frame);
    queue_frame_for_retry(from, bytes.slice(static_cast<size_t>(frame.data() - bytes.view().data()), frame.size()));
  });
}

void ForwardedCommandServer::queue_frame_for_retry(const PeerIdentity& from, SharedBytes bytes) {
  deferred_forwards_[from.node].emplace_back(from, std::move(bytes));
  if (std::exchange(deferred_armed_, true)) return;
  loop_.run_after(kReplyQueueLook, [this] {
    deferred_armed_ = false;
    for (const auto& [node, frames] : std::exchange(deferred_forwards_, {})) {
      for (const auto& [sender, frame] : frames) dispatch_or_defer_frame(sender, frame);
    }
  });
}

// Refuses a forwarded command, which its origin will retry. Later commands of the same connection are refused too, to
// keep their order.
void ForwardedCommandServer::refuse_command_and_stream(const ReplyTarget& target, RangeId range, NodeId leader) {
  refused_.mark_stream_refused(target, range);
  if (target.trace != 0)
    loop_.traces().record_forwarded_reply(target.trace, TraceStepKind::kRefused, target.node, target.id);
  relay_.send_reply(target.node, {target.id, ForwardReplyFrame::Status::kRefused, leader, {}});
}

void ForwardedCommandServer::cancel_closed_client_commands(const PeerIdentity& from, const SharedBytes& bytes) {
  const auto frame = WithdrawFrame::decode(bytes.view());
  if (!frame) return;
  range_router_.withdraw(from.node, frame->session, frame->gone);
  if (frame->gone) long_replies_.drop_replies_to_session(from.node, frame->session);
  const auto deferred = deferred_forwards_.find(from.node);
  if (deferred == deferred_forwards_.end()) return;
  if (frame->gone) {
    std::erase_if(deferred->second, [&](const auto& waiting) {
      const auto command = deferred_command(waiting.second.view());
      return command && command->session == frame->session;
    });
  } else {
    // Repeat the withdrawal after the deferred commands, so that it covers them too.
    deferred->second.emplace_back(from, bytes);
  }
}

void ForwardedCommandServer::run_command_or_cache_script(const PeerIdentity& from, std::string_view bytes) {
  const auto kind = static_cast<FrameKind>(frame_kind(bytes));
  if (kind == FrameKind::kForwardWithoutTexts) return restore_script_texts_and_run(from, bytes);
  if (kind == FrameKind::kScriptText) {
    if (const auto text = ScriptTextFrame::decode(bytes)) texts_.cache_script_text(from.node, *text);
    return account_script_memory();
  }
  ForwardFrame frame;
  frame.argv.swap(spare_argv_);
  if (frame.read(bytes)) run_forwarded_command(from, frame, nullptr);
  if (frame.argv.capacity() <= kSpareArgumentsMax) spare_argv_.swap(frame.argv);
}

void ForwardedCommandServer::restore_script_texts_and_run(const PeerIdentity& from, std::string_view bytes) {
  const auto outer = ForwardWithoutTextsFrame::decode(bytes);
  const auto frame = outer ? ForwardFrame::decode(outer->inner) : std::nullopt;
  if (!frame) return;
  const std::shared_ptr<LongCommand> whole = texts_.restore_script_texts(from.node, frame->argv, outer->gaps);
  run_forwarded_command(from, *frame, &whole);
}

void ForwardedCommandServer::account_script_memory() {
  node_.memory->reserve(texts_memory_, MemoryConsumer::kConnections, texts_.bytes());
}

// `restored_command` is null if the frame has all words. It points to null if a text is missing, and then the command
// is refused.
void ForwardedCommandServer::run_forwarded_command(const PeerIdentity& from, const ForwardFrame& frame,
                                                   const std::shared_ptr<LongCommand>* restored_command) {
  ReplyTarget target{{ReplyTarget::Kind::kPeer, from.node, frame.request, frame.session, frame.epoch},
                     frame.consistency,
                     frame.terms.has_value(),
                     frame.no_touch,
                     frame.trace};
  Replica* replica = ranges_.find(frame.range);
  if (replica != nullptr && frame.witness) {
    const consensus::Witness witness{{from.node, frame.witness->replica}, from.incarnation, frame.witness->term};
    target.is_witnessed = replica->core().confirmed_round({&witness, 1}) != 0;
  }
  KeyPlace place{replica != nullptr ? replica->keyspace() : KeyspaceId{}, frame.slot, frame.database};
  place.needs_all_keys = frame.needs_all_keys;
  const bool lacks_text = restored_command != nullptr && !*restored_command;
  const Argv argv = restored_command == nullptr || lacks_text ? frame.argv : (*restored_command)->argv();
  const CommandCall call{
      find_client_or_internal_command(argv.front()), argv, place, frame.proto, target, restored_command};
  if (target.trace != 0 && call.spec != nullptr) [[unlikely]] {
    loop_.traces().add_arrival(target.trace, frame.range, from.node, call_noun(*call.spec),
                               message_id(TracedMessage::kCommand, frame.request));
  }
  const bool leads = replica != nullptr && replica->leads();
  if (leads && frame.terms) send_term_and_commit_index(*replica, from.node, &*frame.terms);
  if (leads && call.spec == &kAttemptCommand) send_term_and_commit_index(*replica, from.node);
  const bool barred = leads && frame.terms && !replica->admits(target, frame.terms->term, frame.terms->floor);
  range_router_.run_or_refuse_forwarded(
      frame.range, replica, call,
      refused_.is_stream_refused(target, frame.range) || barred || lacks_text || is_write_after_process_stall(call));
}

// After this process has stalled, a WithdrawFrame for the write may still be unread in the socket. So the write is
// refused, and its origin sends it again only if the client still waits.
bool ForwardedCommandServer::is_write_after_process_stall(const CommandCall& call) {
  if (call.spec == nullptr || (call.spec->flags & kWrite) == 0) return false;
  (void)standstill_.look(loop_.now());
  return standstill_.has_backlog();
}

// Sends the leader's term and commit index to a forwarding node, which has no other source if it lacks a replica. It
// needs a recent index, because a replica whose log starts after that index cannot resolve its in-doubt writes.
void ForwardedCommandServer::send_term_and_commit_index(const Replica& leader, NodeId origin,
                                                        const ForwardFrame::Terms* known) {
  const consensus::ReplicatedLog& core = leader.core();
  const LogIndex commit = core.commit_index();
  if (known == nullptr || known->term == core.term()) {
    if ((known != nullptr && known->commit >= commit) || core.configuration().find(origin) != nullptr) return;
    if (told_.size() >= kToldMax) told_.clear();
    if (std::exchange(told_[{origin, leader.range()}], commit) == commit) return;
  }
  send_along_reply_route(origin, KnownLogFrame{leader.range(), core.term(), commit}.encode());
}

void ForwardedCommandServer::send_reply_to_origin(const ReplyTarget& target, std::string_view reply) {
  if (target.trace != 0) [[unlikely]]
    loop_.traces().record_forwarded_reply(target.trace, TraceStepKind::kReplySent, target.node, target.id);
  answered_bytes_ += reply.size();
  if (reply.size() > LargeReplySender::kPieceBytes && reply.size() <= kReplyBytesMax) {
    long_replies_.queue_reply(target.node, target.sequence, target.id, std::string(reply));
    node_.memory->reserve(long_replies_memory_, MemoryConsumer::kConnections, long_replies_.bytes());
    if (!long_replies_armed_) send_large_reply_fragments();
    return;
  }
  static const std::string kTooLong = error_reply(kReplyTooLong);
  ForwardReplyFrame frame;
  frame.request = target.id;
  frame.reply = reply.size() <= kReplyBytesMax ? reply : std::string_view(kTooLong);
  relay_.send_reply(target.node, frame);
}

// An empty piece of the reply gives the command more time.
void ForwardedCommandServer::send_queued_keepalive(const ReplyTarget& target) {
  send_along_reply_route(target.node, ForwardPieceFrame{target.id, 1, 0, {}}.encode());
}

// Sends as many fragments of large replies as the send queues allow, and sets a timer for the rest.
void ForwardedCommandServer::send_large_reply_fragments() {
  long_replies_.send_next_fragments(
      [this](NodeId to) { return sender_.queued(relay_.first_hop_for_reply(to), Channel::kLarge); },
      [this](NodeId to, std::string frame) {
        relay_.send({to, relay_.first_hop_for_reply(to), true}, std::move(frame));
      });
  node_.memory->reserve(long_replies_memory_, MemoryConsumer::kConnections, long_replies_.bytes());
  long_replies_armed_ = !long_replies_.empty();
  if (long_replies_armed_) loop_.run_after(kLongReplyLook, [this] { send_large_reply_fragments(); });
}

void ForwardedCommandServer::send_along_reply_route(NodeId to, std::string frame) {
  relay_.send({to, relay_.first_hop_for_reply(to)}, std::move(frame));
}

}  // namespace cairn::server
