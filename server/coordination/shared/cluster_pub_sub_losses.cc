// Finds out when a subscriber may have missed a message, so that its connection is closed.
#include <algorithm>

#include "base/plant.h"
#include "server/cluster/state/node_state.h"
#include "server/commands/rows/level.h"
#include "server/coordination/shared/cluster_pub_sub.h"
#include "server/ranges/ranges.h"
#include "server/replica/replica.h"
#include "server/session/hub.h"

namespace cairn::server {
namespace {
// A node whose scripts publish says so this often, and all nodes remember it for longer than a failover takes.
constexpr Duration kScriptsPublishEvery = 10 * kSecond, kScriptsPublishFor = 60 * kSecond;
constexpr Duration kLookForLeadersEvery = 500 * kMillisecond;
constexpr Duration kUnledMin = 3 * kSecond;

uint16_t short_life(Incarnation life) { return static_cast<uint16_t>(life.value); }
}  // namespace

// ---- on the node that has sent or should have sent the messages ----

void ClusterPubSub::take_notice_of_own_leader(const Notice& notice) {
  if (notice.kind == Notice::Kind::kTenureEnded) return ending_.push_back({Tenure::of_notice(notice), last_number_});
  if (notice.kind == Notice::Kind::kMessagesLost) return announce_loss(MessageScope::of_loss_notice(notice));
  if (node_.level() < kMessageLossLevel) return;
  Takeover takeover = Takeover::of_notice(notice);
  takeover.scope = widened_by_scripts(takeover.scope);
  tell_nodes_with_subscribers(takeover.notice());
}

// This leaves ahead of the batch with the script's writes. So whoever is elected with that entry knows it.
void ClusterPubSub::announce_that_scripts_publish() {
  note_that_scripts_publish();
  if (node_.level() < kMessageLossLevel || loop_.now() < tell_of_scripts_at_) return;
  tell_of_scripts_at_ = loop_.now() + kScriptsPublishEvery;
  queue_notice({}, {.kind = Notice::Kind::kScriptsPublish});
  for (auto& [node, peer] : peers_) send_pending_notices(node, peer);
}

void ClusterPubSub::note_that_scripts_publish() {
  scripts_publish_until_ = loop_.now() + kScriptsPublishFor;
  audience_->set_scripts_publish(true);
}

// A script or a transaction may publish to any channel, whichever range it runs in.
MessageScope ClusterPubSub::widened_by_scripts(MessageScope scope) const {
  scope.everything = scope.everything || loop_.now() < scripts_publish_until_;
  return scope;
}

void ClusterPubSub::announce_loss(const MessageScope& scope) {
  if (node_.level() < kMessageLossLevel) return close_subscribers(scope);
  tell_nodes_with_subscribers(widened_by_scripts(scope).loss_notice());
}

// A node whose subscriptions are not known here may have missed messages, so it does not hear that a tenure has ended.
void ClusterPubSub::tell_nodes_with_subscribers(const Notice& notice) {
  for (const auto& [node, peer] : peers_) {
    if (peer.has_subscribed && !(peer.lacks_subscriptions && notice.kind == Notice::Kind::kTenureEnded))
      queue_notice(node, notice);
  }
  follow_leaders(self(), notice);
}

// A tenure has not ended while its messages are still on their way to the ranges that order them.
void ClusterPubSub::announce_ended_tenures() {
  uint64_t first_unordered = UINT64_MAX;
  for (const auto& [slot, way] : homeward_) {
    if (!way.under_way.empty()) first_unordered = std::min(first_unordered, way.first_under_way);
    if (!way.pending.empty()) first_unordered = std::min(first_unordered, way.first_pending);
  }
  for (; !ending_.empty() && ending_.front().second < first_unordered; ending_.pop_front()) {
    if (node_.level() < kMessageLossLevel) continue;
    ended_[ending_.front().first] = loop_.now();
    tell_nodes_with_subscribers(ending_.front().first.end_notice());
  }
}

// The next leader may know of the node's first subscriber before this node does, and then the node awaits these ends.
void ClusterPubSub::note_first_subscription(NodeId node) {
  if (std::exchange(peers_[node].has_subscribed, true)) return;
  for (const auto& [tenure, at] : ended_) queue_notice(node, tenure.end_notice());
}

// While this node did not know the subscriptions of the peer, its ranges have dropped the messages for them.
void ClusterPubSub::replace_subscriptions_of(NodeId node) {
  Peer& peer = peers_[node];
  // A long list fills several frames. Messages between those would miss subscribers, so a correct list is kept.
  if (!std::exchange(peer.lacks_subscriptions, false)) return;
  audience_->remove_node(node);
  if (node_.level() < kMessageLossLevel) return;
  for (const auto& [range, replica] : ranges_.all()) {
    if (range.value == 0 || !replica->is_elected()) continue;
    if (const std::optional<MessageScope> scope = MessageScope::of_range(replica->shape()))
      queue_notice(node, widened_by_scripts(*scope).loss_notice());
  }
}

Notice ClusterPubSub::frame_history(const Peer& peer) const {
  return {.kind = Notice::Kind::kFrameHistory,
          .sender = peer.last_listeners_frame,
          .number = peer.last_message_frame,
          .slot = short_life(peer.life)};
}

// ---- on the node of the subscribers ----

// The frames after the number `received` are missing. `frame` holds the notices of the one that has arrived instead.
void ClusterPubSub::judge_gap(Peer& peer, uint64_t received, Decoder frame) {
  const std::optional<Notice> history = Notice::decode(frame);
  const bool is_told = history && history->kind == Notice::Kind::kFrameHistory;
  peer.lacks_subscriptions = peer.lacks_subscriptions || !is_told || history->sender > received;
  // Messages that were meant for an earlier life of this node have no subscriber here.
  const bool had_messages =
      is_told ? history->number > received && history->slot == short_life(node_.identity.incarnation) : received > 0;
  if (had_messages && !CAIRN_PLANTED("gap-keeps-subscribers")) close_subscribers(MessageScope::all());
}

void ClusterPubSub::follow_leaders(NodeId from, const Notice& notice) {
  const Instant now = loop_.now();
  switch (notice.kind) {
    case Notice::Kind::kScriptsPublish: return note_that_scripts_publish();
    case Notice::Kind::kMessagesLost: return close_subscribers(MessageScope::of_loss_notice(notice));
    case Notice::Kind::kTenureEnded: handovers_.note_end(Tenure::of_notice(notice), now); break;
    default:
      if (hub_.listeners.has_subscribers()) handovers_.note_takeover(from, Takeover::of_notice(notice), now);
  }
  finish_handovers();
}

void ClusterPubSub::finish_handovers() {
  MessageHandovers::Due due = handovers_.take_due(loop_.now());
  for (const MessageScope& scope : due.lost) close_subscribers(scope);
  for (Notice& message : due.messages) deliver_to_local_clients(std::move(message));
}

void ClusterPubSub::receive_message(NodeId from, Notice message) {
  if (!handovers_.hold(from, message)) deliver_to_local_clients(std::move(message));
}

void ClusterPubSub::close_subscribers(const MessageScope& scope) {
  if (hub_.listeners.has_subscribers()) hub_.listeners.note_loss(widened_by_scripts(scope), audience_->events() != 0);
}

// A node cannot tell a range without a leader from one whose leader it does not reach, and would hear of no loss from
// that leader. Its subscribers must not wait for the link, because another node may serve them. So it closes them again
// and again.
void ClusterPubSub::close_subscribers_of_unled_ranges(Instant now) {
  if (!hub_.listeners.has_subscribers() && unled_since_.empty()) return;
  const std::map<RangeId, Instant> before = std::exchange(unled_since_, {});
  for (const auto& [range, row] : node_.directory.ranges()) {
    const std::optional<MessageScope> scope = MessageScope::of_range(row);
    if (!scope || range_router_.expected_leader(range).value != 0) continue;
    const auto known = before.find(range);
    const Instant since = known != before.end() ? known->second : now;
    const bool is_over = now >= since + std::max(node_.options.wait_for_leader, kUnledMin);
    if (is_over) close_subscribers(*scope);
    unled_since_[range] = is_over ? now : since;
  }
}

void ClusterPubSub::watch_for_losses(Instant now) {
  finish_handovers();
  if (now < look_for_leaders_at_) return;
  look_for_leaders_at_ = now + kLookForLeadersEvery;
  close_subscribers_of_unled_ranges(now);
  audience_->set_scripts_publish(now < scripts_publish_until_);
  handovers_.forget_old_ends(now);
  std::erase_if(ended_, [now](const auto& end) { return now >= end.second + MessageHandovers::kEndsKept; });
}

}  // namespace cairn::server
