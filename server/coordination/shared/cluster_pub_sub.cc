// The ordered streams that carry notices (pub/sub messages, cache invalidations and subscriptions) between nodes.
#include "server/coordination/shared/cluster_pub_sub.h"

#include "server/cluster/state/data_plane_metrics.h"
#include "server/cluster/state/node_state.h"
#include "server/commands/rows/level.h"
#include "server/coordination/shared/system_row_store.h"
#include "server/session/connection_commands.h"

namespace cairn::server {
namespace {
// A client-side cache may be stale for at most a second. So heartbeats must reveal a silent leader sooner than that.
constexpr Duration kNoticeBeat = 150 * kMillisecond;
constexpr Duration kNoticeSilence = 600 * kMillisecond;
// A stream is quiesced this long after its last notice. It then sends a heartbeat only every rest_rounds() seconds.
constexpr Duration kStreamRestsAfter = kSecond;
constexpr Duration kConfirmLimit = 200 * kMillisecond;
constexpr Duration kSubscribeLimit = 10 * kSecond;  // By then a node that hangs counts as unreachable.
// A PUBLISH may be sent again for as long as a write may be in doubt.
constexpr Duration kSendersRemembered = kReceiptsKeptMs * kMillisecond;
constexpr size_t kNoticeFrameBytes = 64u << 10;
// Limits for the bytes queued for one node. Above the first, PUBLISH is refused. Above the second, frames are dropped.
constexpr uint64_t kCongestedFrom = 32u << 20, kDroppedFrom = 64u << 20;
}  // namespace

NodeId ClusterPubSub::self() const { return node_.identity.node; }

void ClusterPubSub::announce_subscriber_count(Topic topic, std::string_view name, uint64_t listeners) {
  if (topic <= Topic::kShardChannel && audience_->count_subscribers(topic, name, self()) == 0 &&
      !is_sentinel_channel(name))
    ++new_names_;
  audience_->set_subscriber_count(self(), topic, name, listeners);
  queue_notice({}, {Notice::Kind::kListeners, std::string(name), {}, 0, listeners, static_cast<uint16_t>(topic)});
}

void ClusterPubSub::queue_notice(NodeId node, const Notice& notice) {
  if (node.value != 0) {
    Peer& peer = peers_[node];
    notice.encode(peer.pending);
    peer.has_pending_messages = peer.has_pending_messages || notice.kind <= Notice::Kind::kShardMessage ||
                                notice.kind == Notice::Kind::kMessagesLost || notice.kind == Notice::Kind::kTookOver;
    peer.has_pending_listeners = peer.has_pending_listeners || notice.kind == Notice::Kind::kListeners;
    if (peer.pending.size() >= kNoticeFrameBytes) send_pending_notices(node, peer);
    return;
  }
  for (const auto& [id, record] : node_.directory.nodes()) {
    if (id != self()) queue_notice(id, notice);
  }
}

void ClusterPubSub::queue_notice_before_reply(NodeId node, const Notice& notice) {
  peers_[node].precede_replies = true;
  queue_notice(node, notice);
}

void ClusterPubSub::flush_notices_before_reply(NodeId node) {
  const auto peer = peers_.find(node);
  if (peer != peers_.end() && peer->second.precede_replies) send_pending_notices(node, peer->second);
}

uint64_t ClusterPubSub::bytes_queued_for(NodeId node) const {
  const NodeId hop = relay_.first_hop_for_notices(node);
  return hop.value == 0 ? 0 : sender_.queued(hop, Channel::kData);
}

bool ClusterPubSub::is_any_peer_congested() const {
  return std::ranges::any_of(peers_, [&](const auto& peer) { return bytes_queued_for(peer.first) > kCongestedFrom; });
}

// A frame that cannot be sent still uses up a sequence number, so that the receiver notices the loss.
void ClusterPubSub::send_pending_notices(NodeId node, Peer& peer) {
  std::string frame;
  put_u8(frame, static_cast<uint8_t>(FrameKind::kNotices));
  put_varint(frame, ++peer.sent);
  if (node_.level() >= kMessageLossLevel) frame_history(peer).encode(frame);
  if (std::exchange(peer.has_pending_messages, false)) peer.last_message_frame = peer.sent;
  if (std::exchange(peer.has_pending_listeners, false)) peer.last_listeners_frame = peer.sent;
  if (!peer.pending.empty()) peer.news_at = loop_.now();
  frame += std::exchange(peer.pending, {});
  peer.sent_at = loop_.now();
  peer.precede_replies = false;
  const NodeId hop = relay_.first_hop_for_notices(node);
  if (hop.value != 0 && bytes_queued_for(node) <= kDroppedFrom) relay_.send({node, hop}, std::move(frame));
}

void ClusterPubSub::flush_pending_notices() {
  if (!ending_.empty()) announce_ended_tenures();
  hub_.listeners.deliver_posted_notices();
  for (auto& [node, peer] : peers_) {
    if (!peer.pending.empty()) send_pending_notices(node, peer);
  }
}

void ClusterPubSub::tick(Instant now) {
  key_counter_.recount_split_or_merged_ranges();
  watch_for_losses(now);
  stop_awaiting_unreachable_peers();
  // Only client-side caching needs frequent heartbeats. Without it, they merely reveal earlier lost frames.
  const uint32_t rest_rounds = node_.rest_rounds();
  const bool may_rest = rest_rounds > 1 && !audience_->any(Topic::kChanges);
  for (auto& [node, peer] : peers_) {
    // A stream to an unreachable node is not quiesced, so that the node later sees a gap and sends its subscriptions
    // again.
    if (may_rest && relay_.first_hop_for_notices(node).value == 0) peer.news_at = now;
    const bool rests = may_rest && now >= peer.news_at + kStreamRestsAfter;
    if (now >= peer.sent_at + (rests ? rest_rounds * kSecond : kNoticeBeat)) send_pending_notices(node, peer);
    if (may_rest && relay_.first_hop_for_notices(node).value != 0) peer.heard_at = now;
    if (peer.received == 0 || now < peer.heard_at + kNoticeSilence) continue;
    if (!std::exchange(peer.silent, true)) deliver_to_local_clients({.kind = Notice::Kind::kAllChanged});
    // A node that is silent but reachable is only busy, so its subscriptions are kept.
    if (relay_.first_hop_for_notices(node).value != 0) continue;
    audience_->remove_node(node);
    peer.lacks_subscriptions = true;
    peer.heard_at = kNever - kNoticeSilence;
  }
  if (now < seen_since_ + kSendersRemembered) return;
  seen_since_ = now;
  seen_before_ = std::exchange(seen_, {});
}

void ClusterPubSub::resend_subscriptions_on_connect(NodeId node) {
  if (!peers_.empty() || audience_->any(Topic::kChannel) || audience_->any(Topic::kPattern) ||
      audience_->any(Topic::kShardChannel) || audience_->any(Topic::kChanges) || audience_->any(Topic::kCommands)) {
    send_subscriptions(node);
  }
}

void ClusterPubSub::send_subscriptions(NodeId node) {
  queue_notice(node, {.kind = Notice::Kind::kListenersAnew});
  for (uint16_t topic = 0; topic < kTopics; ++topic) {
    for (const auto& [name, counts] : audience_->names(static_cast<Topic>(topic))) {
      if (const auto own = counts.find(self()); own != counts.end())
        queue_notice(node, {Notice::Kind::kListeners, name, {}, 0, own->second, topic});
    }
  }
}

void ClusterPubSub::on_notices_frame(const PeerIdentity& from, std::string_view frame) {
  Decoder in(frame.substr(1));
  const uint64_t number = in.varint();
  Peer& peer = peers_[from.node];
  if (!in.ok() || from.incarnation < peer.life) return;
  const bool restarted = std::exchange(peer.life, from.incarnation) != from.incarnation && peer.received > 0;
  if (restarted) {
    audience_->remove_node(from.node);
    peer.received = peer.last_message_frame = 0;
    peer.has_subscribed = peer.lacks_subscriptions = false;
  }
  if (number <= peer.received) return;  // A later frame has already arrived over a faster route.
  const bool gap = peer.received + 1 != number;
  if (gap) judge_gap(peer, peer.received, in);
  peer.received = number;
  peer.heard_at = loop_.now();
  if (std::exchange(peer.silent, false) || gap || restarted) {
    if (gap) counters_.notice_gaps.add_owned();
    peer.changed = {};
    deliver_to_local_clients({.kind = Notice::Kind::kAllChanged});
    queue_notice(from.node, {.kind = Notice::Kind::kAskListeners});
    send_subscriptions(from.node);
    repeat_subscription_requests(from.node);
  }
  while (!in.at_end()) {
    auto notice = Notice::decode(in);
    if (!notice) return;
    dispatch_peer_notice(from.node, std::move(*notice));
  }
}

void ClusterPubSub::dispatch_peer_notice(NodeId from, Notice notice) {
  switch (notice.kind) {
    case Notice::Kind::kListeners: return record_peer_subscriber_count(from, notice);
    case Notice::Kind::kListenersAnew: return replace_subscriptions_of(from);
    case Notice::Kind::kAskListeners: send_subscriptions(from); return repeat_subscription_requests(from);
    case Notice::Kind::kMessage:
    case Notice::Kind::kShardMessage: return receive_message(from, std::move(notice));
    case Notice::Kind::kMessagesLost:
    case Notice::Kind::kTookOver:
    case Notice::Kind::kTenureEnded:
    case Notice::Kind::kScriptsPublish: return follow_leaders(from, notice);
    case Notice::Kind::kFrameHistory: return;
    case Notice::Kind::kConfirm:
      if (notice.slot != Notice::kNoSlot)
        return queue_notice(
            from, {.kind = Notice::Kind::kConfirmed, .data = answer_question(notice), .number = notice.number});
      return system_rows_.await_system_index_applied(
          LogIndex{notice.sender}, [this, from, number = notice.number](bool applied) {
            if (applied) queue_notice(from, {.kind = Notice::Kind::kConfirmed, .number = number});
          });
    case Notice::Kind::kConfirmed: return record_peer_answer_or_timeout(notice.number, from, std::move(notice.data));
    case Notice::Kind::kScript: (void)hub_.scripts.load(notice.data); return;  // The sender has validated the script.
    case Notice::Kind::kChanged: return batch_peer_key_invalidation(from, std::move(notice));
    case Notice::Kind::kScriptsFlushed: return hub_.scripts.clear();
    default: return deliver_to_local_clients(std::move(notice));
  }
}

void ClusterPubSub::record_peer_subscriber_count(NodeId from, const Notice& notice) {
  if (notice.slot >= kTopics) return;
  const auto topic = static_cast<Topic>(notice.slot);
  // A node that starts tracking keys has missed earlier invalidations, so invalidate everything there.
  if (topic == Topic::kChanges && audience_->count_subscribers(topic, {}, from) == 0)
    queue_notice(from, {.kind = Notice::Kind::kAllChanged});
  if (topic <= Topic::kShardChannel) note_first_subscription(from);
  audience_->set_subscriber_count(from, topic, notice.name, notice.number);
}

std::set<NodeId> ClusterPubSub::reachable_peers() const {
  std::set<NodeId> nodes;
  for (const auto& [id, record] : node_.directory.nodes()) {
    if (id != self() && relay_.hop_to(id).value != 0) nodes.insert(id);
  }
  return nodes;
}

// A leader drops the messages for which it knows no subscriber. So a new subscriber waits for every node that is
// reachable, however slow it is.
void ClusterPubSub::await_subscription_on_peers(Task done) {
  const std::set<NodeId> nodes = reachable_peers();
  for (const auto& [id, record] : node_.directory.nodes()) {
    if (id != self() && !nodes.contains(id)) void_subscriptions_at(id);
  }
  auto confirmed = [this, names = new_names_, done = std::move(done)](const PeerAnswers& /*answers*/) mutable {
    confirmed_names_ = std::max(confirmed_names_, names);
    done();
  };
  send_request_and_await_peers(nodes, {}, kSubscribeLimit, std::move(confirmed));
  if (!nodes.empty()) confirmations_.rbegin()->second.is_for_subscriber = true;
}

// Frames were lost between this node and the other, and the request or its answer may have been among them.
void ClusterPubSub::repeat_subscription_requests(NodeId node) {
  for (const auto& [number, confirmation] : confirmations_) {
    if (confirmation.is_for_subscriber && confirmation.missing.contains(node))
      queue_notice(node, {.kind = Notice::Kind::kConfirm, .number = number});
  }
}

void ClusterPubSub::stop_awaiting_unreachable_peers() {
  std::vector<std::pair<uint64_t, NodeId>> given_up;
  for (const auto& [number, confirmation] : confirmations_) {
    for (const NodeId node : confirmation.missing) {
      if (confirmation.is_for_subscriber && relay_.hop_to(node).value == 0) given_up.emplace_back(number, node);
    }
  }
  for (const auto& [number, node] : given_up) {
    void_subscriptions_at(node);
    record_peer_answer_or_timeout(number, node);
  }
}

// A subscriber goes on without the node's confirmation. Skipping a frame makes that node see lost listeners, even if
// the frames that it has not confirmed were only late.
void ClusterPubSub::void_subscriptions_at(NodeId node) {
  Peer& peer = peers_[node];
  peer.last_listeners_frame = ++peer.sent;
}

void ClusterPubSub::await_peer_acks(Task done) {
  if (confirmed_names_ < new_names_) return await_subscription_on_peers(std::move(done));
  send_request_and_await_peers(reachable_peers(), {}, kConfirmLimit,
                               [done = std::move(done)](const PeerAnswers& /*answers*/) mutable { done(); });
}

void ClusterPubSub::await_applied_on_peers(LogIndex index, Duration limit, std::function<void(PeerAnswers)> done) {
  std::set<NodeId> nodes;
  for (const auto& [id, record] : node_.directory.nodes()) {
    if (id != self()) nodes.insert(id);
  }
  send_request_and_await_peers(std::move(nodes), {.sender = index.value}, limit, std::move(done));
}

void ClusterPubSub::ask_about_clients(std::string words, Duration limit, std::function<void(PeerAnswers)> done) {
  send_request_and_await_peers(reachable_peers(),
                               {.data = std::move(words), .slot = std::to_underlying(Question::kClients)}, limit,
                               std::move(done));
}

void ClusterPubSub::count_keys(std::function<void(KeyCounts)> done) {
  send_request_and_await_peers(reachable_peers(), {.slot = std::to_underlying(Question::kKeyCounts)}, kConfirmLimit,
                               [this, done = std::move(done)](PeerAnswers answers) {
                                 answers.texts.push_back(key_counter_.encode_local_counts());
                                 done(key_counter_.sum_node_reports(answers.texts));
                               });
}

KeyCounts ClusterPubSub::count_keys_here() const {
  return key_counter_.sum_node_reports(std::array{key_counter_.encode_local_counts()});
}

void ClusterPubSub::find_busy_keys(std::function<void(BusyKeys)> done) {
  auto merge = [this, done = std::move(done)](PeerAnswers answers) {
    answers.nodes.push_back(self());
    answers.texts.push_back(hub_.key_sample.report(loop_.now()));
    BusyKeys busy = KeySample::merge_reports(answers.texts);
    const Directory& directory = node_.directory;
    for (const auto& [id, record] : directory.nodes()) {
      const auto place = static_cast<size_t>(std::ranges::find(answers.nodes, id) - answers.nodes.begin());
      const bool has_answered = place < answers.texts.size() && !answers.texts[place].empty();
      if (!has_answered && record.membership != Membership::kLost) busy.missing.push_back(id);
    }
    std::erase_if(busy.keys, [&](const BusyKeys::Key& key) { return !directory.keyspaces().contains(key.keyspace); });
    for (BusyKeys::Key& key : busy.keys) {
      const uint32_t number = directory.keyspace(key.keyspace).number;
      if (!is_default(key.keyspace)) key.database = number != 0 ? number : UINT32_MAX;
    }
    done(std::move(busy));
  };
  send_request_and_await_peers(reachable_peers(), {.slot = std::to_underlying(Question::kKeySample)}, kSecond,
                               std::move(merge));
}

std::string ClusterPubSub::answer_question(const Notice& request) {
  switch (static_cast<Question>(request.slot)) {
    case Question::kKeyCounts: return key_counter_.encode_local_counts();
    case Question::kClients: return answer_for_peer(hub_, request.data, loop_.now());
    case Question::kKeySample: return hub_.key_sample.report(loop_.now());
    default: return {};
  }
}

// The request is sent at once, so that it arrives before the connection's next commands.
void ClusterPubSub::send_request_and_await_peers(std::set<NodeId> nodes, Notice request, Duration limit,
                                                 Answered done) {
  if (nodes.empty()) return done({});
  request.kind = Notice::Kind::kConfirm;
  request.number = (node_.identity.incarnation.value << kSessionBits) + ++last_number_;
  for (const NodeId node : nodes) {
    queue_notice(node, request);
    if (Peer& peer = peers_[node]; !peer.pending.empty()) send_pending_notices(node, peer);
  }
  confirmations_[request.number] = {std::move(nodes), std::move(done)};
  loop_.run_after(limit, [this, number = request.number] { record_peer_answer_or_timeout(number, {}); });
}

void ClusterPubSub::record_peer_answer_or_timeout(uint64_t number, NodeId by, std::string answer) {
  const auto found = confirmations_.find(number);
  if (found == confirmations_.end()) return;
  if (found->second.missing.erase(by) != 0) found->second.answers[by] = std::move(answer);
  if (by.value != 0 && !found->second.missing.empty()) return;
  Confirmation ended = std::move(confirmations_.extract(found).mapped());
  if (ended.is_for_subscriber)
    std::ranges::for_each(ended.missing, [this](NodeId node) { void_subscriptions_at(node); });
  PeerAnswers answers{{}, ended.missing.size()};
  for (auto& [node, text] : ended.answers) {
    answers.texts.push_back(std::move(text));
    answers.nodes.push_back(node);
  }
  ended.done(std::move(answers));
}

}  // namespace cairn::server
