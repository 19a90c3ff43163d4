// The streams of notices between the nodes.
#include "server/cluster/router/messaging.h"

#include "server/cluster/router/shared_rows.h"
#include "server/cluster/state/node_state.h"
#include "server/cluster/state/shard_metrics.h"
#include "server/session/hub.h"

namespace cairn::server {
namespace {
// A cache may be a second old. Its node must have noticed a silent leader before.
constexpr Duration kNoticeBeat = 150 * kMillisecond;
constexpr Duration kNoticeSilence = 600 * kMillisecond;
constexpr Duration kConfirmLimit = 200 * kMillisecond;
constexpr Duration kSendersRemembered = 60 * kSecond;
constexpr size_t kNoticeFrameBytes = 64u << 10;
// Bytes that wait for a node: PUBLISH is refused from the first on, and frames are dropped from the second on.
constexpr uint64_t kCongestedFrom = 32u << 20, kDroppedFrom = 64u << 20;
}  // namespace

NodeId Messaging::self() const { return node_.identity.node; }

uint32_t Messaging::level() const { return node_.level(); }

void Messaging::listen(Topic topic, std::string_view name, uint64_t listeners) {
  audience_->set(self(), topic, name, listeners);
  tell({}, {Notice::Kind::kListeners, std::string(name), {}, 0, listeners, static_cast<uint16_t>(topic)});
}

void Messaging::tell(NodeId node, const Notice& notice) {
  if (node.value != 0) {
    Peer& peer = peers_[node];
    notice.encode(peer.pending);
    if (peer.pending.size() >= kNoticeFrameBytes) flush(node, peer);
    return;
  }
  for (const auto& [id, record] : node_.directory.nodes()) {
    if (id != self()) tell(id, notice);
  }
}

void Messaging::tell_before_reply(NodeId node, const Notice& notice) {
  peers_[node].precede_replies = true;
  tell(node, notice);
}

void Messaging::before_reply(NodeId node) {
  const auto peer = peers_.find(node);
  if (peer != peers_.end() && peer->second.precede_replies) flush(node, peer->second);
}

uint64_t Messaging::queued_for(NodeId node) const {
  const NodeId hop = relay_.hop_to(node);
  return hop.value == 0 ? 0 : sender_.queued(hop, Channel::kData);
}

bool Messaging::congested() const {
  return std::ranges::any_of(peers_, [&](const auto& peer) { return queued_for(peer.first) > kCongestedFrom; });
}

// A frame that cannot leave takes its number too: the receiver learns of the gap.
void Messaging::flush(NodeId node, Peer& peer) {
  std::string frame;
  put_u8(frame, static_cast<uint8_t>(FrameKind::kNotices));
  put_varint(frame, ++peer.sent);
  frame += std::exchange(peer.pending, {});
  peer.sent_at = loop_.now();
  peer.precede_replies = false;
  const NodeId hop = relay_.hop_to(node);
  if (hop.value != 0 && queued_for(node) <= kDroppedFrom) relay_.send({node, hop}, std::move(frame));
}

void Messaging::end_turn() {
  hub_.listeners.deliver();
  for (auto& [node, peer] : peers_) {
    if (!peer.pending.empty()) flush(node, peer);
  }
}

void Messaging::tick(Instant now) {
  for (auto& [node, peer] : peers_) {
    if (now >= peer.sent_at + kNoticeBeat) flush(node, peer);
    if (peer.received == 0 || now < peer.heard_at + kNoticeSilence) continue;
    if (!std::exchange(peer.silent, true)) deliver({.kind = Notice::Kind::kAllChanged});
    // A node that is only busy keeps its listeners.
    if (relay_.hop_to(node).value != 0) continue;
    audience_->forget(node);
    peer.heard_at = kNever - kNoticeSilence;
  }
  if (now < seen_since_ + kSendersRemembered) return;
  seen_since_ = now;
  seen_before_ = std::exchange(seen_, {});
}

void Messaging::met(NodeId node) {
  if (!peers_.empty() || audience_->any(Topic::kChannel) || audience_->any(Topic::kPattern) ||
      audience_->any(Topic::kShardChannel) || audience_->any(Topic::kChanges) || audience_->any(Topic::kCommands)) {
    tell_listeners(node);
  }
}

void Messaging::tell_listeners(NodeId node) {
  tell(node, {.kind = Notice::Kind::kListenersAnew});
  for (uint16_t topic = 0; topic < kTopics; ++topic) {
    for (const auto& [name, counts] : audience_->names(static_cast<Topic>(topic))) {
      if (const auto own = counts.find(self()); own != counts.end())
        tell(node, {Notice::Kind::kListeners, name, {}, 0, own->second, topic});
    }
  }
}

void Messaging::on_frame(const PeerIdentity& from, std::string_view frame) {
  Decoder in(frame.substr(1));
  const uint64_t number = in.varint();
  Peer& peer = peers_[from.node];
  if (!in.ok() || from.incarnation < peer.life) return;
  const bool restarted = std::exchange(peer.life, from.incarnation) != from.incarnation && peer.received > 0;
  if (restarted) {
    audience_->forget(from.node);
    peer.received = 0;
  }
  if (number <= peer.received) return;  // a later one has taken a faster way
  const bool gap = std::exchange(peer.received, number) + 1 != number;
  peer.heard_at = loop_.now();
  if (std::exchange(peer.silent, false) || gap || restarted) {
    if (gap) counters_.notice_gaps.add_owned();
    peer.changed = {};
    deliver({.kind = Notice::Kind::kAllChanged});
    tell(from.node, {.kind = Notice::Kind::kAskListeners});
    tell_listeners(from.node);
  }
  while (!in.at_end()) {
    auto notice = Notice::decode(in);
    if (!notice) return;
    take(from.node, std::move(*notice));
  }
}

void Messaging::take(NodeId from, Notice notice) {
  switch (notice.kind) {
    case Notice::Kind::kListeners: return take_listeners(from, notice);
    case Notice::Kind::kListenersAnew: return audience_->forget(from);
    case Notice::Kind::kAskListeners: return tell_listeners(from);
    case Notice::Kind::kConfirm:
      return shared_rows_.when_applied(LogIndex{notice.sender}, [this, from, number = notice.number](bool applied) {
        if (applied) tell(from, {.kind = Notice::Kind::kConfirmed, .number = number});
      });
    case Notice::Kind::kConfirmed: return confirmed(notice.number, from);
    case Notice::Kind::kScript: (void)hub_.scripts.load(notice.data); return;  // its sender has checked it
    case Notice::Kind::kChanged: return take_change(from, std::move(notice));
    case Notice::Kind::kScriptsFlushed: return hub_.scripts.clear();
    default: return deliver(std::move(notice));
  }
}

void Messaging::take_listeners(NodeId from, const Notice& notice) {
  if (notice.slot >= kTopics) return;
  const auto topic = static_cast<Topic>(notice.slot);
  // It has not been told of the writes so far.
  if (topic == Topic::kChanges && audience_->count(topic, {}, from) == 0)
    tell(from, {.kind = Notice::Kind::kAllChanged});
  audience_->set(from, topic, notice.name, notice.number);
}

void Messaging::when_heard(Task done) {
  std::set<NodeId> nodes;
  for (const auto& [id, record] : node_.directory.nodes()) {
    if (id != self() && relay_.hop_to(id).value != 0) nodes.insert(id);
  }
  ask_to_confirm(std::move(nodes), {}, kConfirmLimit, std::move(done));
}

void Messaging::when_applied(LogIndex index, Duration limit, Task done) {
  std::set<NodeId> nodes;
  for (const auto& [id, record] : node_.directory.nodes()) {
    if (id != self()) nodes.insert(id);
  }
  ask_to_confirm(std::move(nodes), index, limit, std::move(done));
}

// The question leaves at once, ahead of the commands that the connection sends next.
void Messaging::ask_to_confirm(std::set<NodeId> nodes, LogIndex index, Duration limit, Task done) {
  if (nodes.empty()) return done();
  const uint64_t number = (node_.identity.incarnation.value << kSessionBits) + ++last_number_;
  for (const NodeId node : nodes) {
    tell(node, {.kind = Notice::Kind::kConfirm, .sender = index.value, .number = number});
    if (Peer& peer = peers_[node]; !peer.pending.empty()) flush(node, peer);
  }
  confirmations_[number] = {std::move(nodes), std::move(done)};
  loop_.run_after(limit, [this, number] { confirmed(number, {}); });
}

void Messaging::confirmed(uint64_t number, NodeId by) {
  const auto found = confirmations_.find(number);
  if (found == confirmations_.end()) return;
  found->second.missing.erase(by);
  if (by.value == 0 || found->second.missing.empty()) confirmations_.extract(found).mapped().done();
}

}  // namespace cairn::server
