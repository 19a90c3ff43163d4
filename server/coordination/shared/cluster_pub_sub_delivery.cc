// Delivers a notice from the leader that has produced it to the subscribed connections.
#include <array>
#include <unordered_set>

#include "base/assert.h"
#include "base/checksum.h"
#include "server/call/outcome.h"
#include "server/cluster/state/data_plane_metrics.h"
#include "server/cluster/state/node_state.h"
#include "server/commands/messages/publish.h"
#include "server/commands/rows/level.h"
#include "server/commands/scripting/script_call.h"
#include "server/commands/transaction.h"
#include "server/coordination/shared/cluster_pub_sub.h"
#include "server/ranges/ranges.h"
#include "server/replica/replica.h"
#include "server/session/hub.h"

namespace cairn::server {
namespace {
constexpr size_t kHomewardBytesMax = 64u << 20;
// Messages that the range of their channel refuses are sent again at this interval, and at last dropped.
constexpr Duration kHomewardRetry = 20 * kMillisecond, kHomewardPatience = 10 * kSecond;
// The limit for the changed keys in one invalidation. A larger write sends several.
constexpr size_t kChangedKeysMax = 1u << 20;

// An event counts as local on the node that owns its range, even if the slot map advertises another node for that slot.
bool has_other_owner(const Directory& directory, uint16_t slot, NodeId node) {
  const auto* span = directory.range_map().span_at({}, slot);
  return span != nullptr && directory.other_owner({{}, static_cast<uint16_t>(span->first_slot)}, node) != nullptr;
}

// This returns the keys in the order of their first notices, and whether any other key may have changed too.
std::pair<std::vector<std::string_view>, bool> distinct_changed_keys(const Notices& notices) {
  std::vector<std::string_view> keys;
  std::unordered_set<std::string_view> seen;
  bool all = false;
  for (const Notice& notice : notices) {
    if (notice.kind != Notice::Kind::kChanged) {
      all = true;
    } else if (notices.size() == 1 || seen.insert(notice.name).second) {
      keys.push_back(notice.name);
    }
  }
  return {std::move(keys), all};
}
}  // namespace

// Gives a message a sender id and a sequence number. Messages of one connection through one home slot stay in order, so
// every node sees their numbers rise.
void ClusterPubSub::assign_sender_and_sequence(Notice& message, uint64_t session) {
  const uint64_t parts[] = {self().value, node_.identity.incarnation.value, session, message_ordering_slot(message)};
  message.sender = hash64({reinterpret_cast<const char*>(parts), sizeof parts}) | 1;
  message.number = ++last_number_;
}

void ClusterPubSub::distribute_notices(RangeId range, const ReplyAddress& origin, Notices notices) {
  const NodeId client_node = origin.node.value != 0 ? origin.node : self();
  Notices changes;
  for (Notice& notice : notices) {
    switch (notice.kind) {
      case Notice::Kind::kMessage:
      case Notice::Kind::kShardMessage: route_published_message(range, origin, std::move(notice)); break;
      case Notice::Kind::kCommand:
        if (audience_->count_subscribers(Topic::kCommands, {}, client_node) == 0) break;
        client_node == self() ? deliver_to_local_clients(std::move(notice)) : queue_notice(client_node, notice);
        break;
      case Notice::Kind::kLogLine: {
        constexpr LogLevel kLevels[] = {LogLevel::kDebug, LogLevel::kDebug, LogLevel::kInfo, LogLevel::kWarn};
        std::ranges::replace_if(
            notice.data, [](char c) { return static_cast<uint8_t>(c) < ' '; }, ' ');
        loop_.note(kLevels[notice.number % std::size(kLevels)], "script: " + notice.data);
        break;
      }
      case Notice::Kind::kScriptCalls:
        client_node == self() ? deliver_to_local_clients(std::move(notice))
                              : queue_notice_before_reply(client_node, notice);
        break;
      case Notice::Kind::kMessagesLost:
      case Notice::Kind::kTookOver:
      case Notice::Kind::kTenureEnded: take_notice_of_own_leader(notice); break;
      case Notice::Kind::kFeedEvent:
      case Notice::Kind::kFeedGap: break;  // The queue of a feed takes these with the effects of their command.
      default: changes.push_back(std::move(notice));
    }
  }
  if (!changes.empty()) send_key_invalidations(client_node, std::move(changes));
}

void ClusterPubSub::route_published_message(RangeId range, const ReplyAddress& origin, Notice message) {
  const RangeId home = ranges_.map().locate({{}, message_ordering_slot(message)}).value_or(range);
  // True: the message was already routed to this range, which had its home slot then.
  const bool was_sent_here = message.sender != 0;
  // Nobody else can order the messages of a range that this node leads alone. Those on their way there come first.
  const auto can_order_here = [&] {
    const Replica* replica = ranges_.find(home);
    return replica != nullptr && leads_alone(*replica) && !homeward_.contains(message_ordering_slot(message));
  };
  if (home != range && !was_sent_here && !can_order_here()) {
    Homeward& way = homeward_[message_ordering_slot(message)];
    if (homeward_bytes_ + message.bytes() > kHomewardBytesMax) {
      way.has_dropped = true;
      return counters_.messages_dropped.add_owned();
    }
    // While the channel's range fails, its subscribers are closed anyway, and writers shall not wait for it.
    if (message.is_published_by_script() && way.failing_since == kNever)
      hub_.listeners.held_replies.add_hold(way.held_by_pending.emplace_back(origin));
    assign_sender_and_sequence(message, 0);
    if (way.pending.empty()) way.first_pending = message.number;
    homeward_bytes_ -= way.pending.size();
    message.encode(way.pending);
    homeward_bytes_ += way.pending.size();
    return;
  }
  counters_.messages.add_owned();
  audience_->find_nodes_with_receivers(message.kind, message.name, receivers_);
  // Nodes learn of a slot's new owner at different times. If each decided for itself, a cluster client could get a
  // keyspace notification from neither owner.
  const uint16_t slot = message.slot;
  const auto address_to = [&](NodeId node) {
    if (slot >= sharding::kSlots || node_.level() < kMessageLossLevel) return;
    message.slot = has_other_owner(node_.directory, slot, node) ? Notice::kOtherOwner : Notice::kNoSlot;
  };
  bool here = false;
  for (const NodeId node : receivers_) {
    address_to(node);
    node == self() ? void(here = true) : queue_notice(node, message);
  }
  if (here) address_to(self());
  if (here) receive_message(self(), std::move(message));
}

void ClusterPubSub::forward_messages_for_ordering() {
  if (audience_->take_script_message()) announce_that_scripts_publish();
  for (auto& [slot, way] : homeward_) {
    if (std::exchange(way.has_dropped, false)) announce_loss({slot, slot + 1U});
  }
  std::erase_if(homeward_, [](const auto& way) { return way.second.under_way.empty() && way.second.pending.empty(); });
  for (auto& [slot, way] : homeward_) {
    if (!way.under_way.empty() || way.pending.empty() || (way.retry_at != 0 && loop_.now() < way.retry_at)) continue;
    const std::optional<RangeId> home = ranges_.map().locate({{}, slot});
    if (!home) continue;
    way.under_way = std::exchange(way.pending, {});
    way.first_under_way = way.first_pending;
    way.held_by_under_way = std::exchange(way.held_by_pending, {});
    const std::array<std::string_view, 2> argv{kPublishCommand.name, way.under_way};
    range_router_.ask({&kPublishCommand, argv, {{}, slot}, 2, {}}, *home,
                      [this, &sent = way](std::string_view reply) { on_homeward_reply(sent, reply); });
  }
}

// Sending a batch again is safe, because the nodes of the subscribers drop the messages that they already have.
void ClusterPubSub::on_homeward_reply(Homeward& way, std::string_view reply) {
  const std::string messages = std::exchange(way.under_way, {});
  std::vector<ReplyAddress> held = std::exchange(way.held_by_under_way, {});
  if (reply.starts_with('-')) held.append_range(std::exchange(way.held_by_pending, {}));
  // A reply may start further commands, whose messages would change `homeward_` under the caller.
  if (!held.empty()) {
    loop_.run_later([this, held = std::move(held)] {
      for (const ReplyAddress& address : held) {
        if (const auto free = hub_.listeners.held_replies.end_hold(address))
          range_router_.deliver(free->first, free->second);
      }
    });
  }
  if (reply.starts_with('-')) {
    way.failing_since = std::min(way.failing_since, loop_.now());
    if (loop_.now() < way.failing_since + kHomewardPatience) {
      way.pending.insert(0, messages);
      way.first_pending = way.first_under_way;
      way.retry_at = loop_.now() + kHomewardRetry;
      return;
    }
    way.has_dropped = true;
    counters_.messages_dropped.add_owned();
  }
  way.retry_at = 0;
  way.failing_since = kNever;
  CAIRN_ASSERT_MSG(homeward_bytes_ >= messages.size(), "each waiting message is counted");
  homeward_bytes_ -= messages.size();
}

// The notices are those of one atomic write. Only the writer's node can tell which of its connections `sender` is.
void ClusterPubSub::send_key_invalidations(NodeId client_node, Notices notices) {
  const auto& tracked = audience_->names(Topic::kChanges);
  if (tracked.empty()) return;
  const auto& [keys, all] = distinct_changed_keys(notices);
  const uint64_t writer = full_session_id(client_node, std::ranges::max_element(notices, {}, &Notice::sender)->sender);
  for (const auto& [node, listeners] : tracked.begin()->second) {
    const uint64_t sender = node.value == writer >> kSessionBits ? writer : 0;
    if (all) {
      const Notice notice{.kind = Notice::Kind::kAllChanged};
      node == self() ? deliver_to_local_clients(notice) : queue_notice_before_reply(node, notice);
    }
    if (node == self()) {
      if (!keys.empty()) hub_.listeners.queue_for_delivery(ClientTracking::Change{{keys.begin(), keys.end()}, sender});
      continue;
    }
    for (size_t i = 0; i < keys.size(); ++i) {
      const Notice notice{.kind = Notice::Kind::kChanged,
                          .name = std::string(keys[i]),
                          .sender = sender,
                          .slot = i + 1 < keys.size() ? Notice::kMoreKeys : Notice::kNoSlot};
      sender != 0 ? queue_notice_before_reply(node, notice) : queue_notice(node, notice);
    }
  }
}

void ClusterPubSub::batch_peer_key_invalidation(NodeId from, Notice notice) {
  std::vector<std::string>& keys = peers_[from].changed;
  keys.push_back(std::move(notice.name));
  if (notice.slot != Notice::kMoreKeys || keys.size() == kChangedKeysMax)
    hub_.listeners.queue_for_delivery(ClientTracking::Change{std::exchange(keys, {}), notice.sender});
}

bool ClusterPubSub::check_and_record_duplicate(const Notice& message) {
  if (message.sender == 0) return false;
  const auto [last, is_new] = seen_.try_emplace(message.sender);
  if (const auto earlier = is_new ? seen_before_.find(message.sender) : seen_before_.end();
      earlier != seen_before_.end())
    last->second = earlier->second;
  if (message.number <= last->second) return true;
  last->second = message.number;
  return false;
}

void ClusterPubSub::deliver_to_local_clients(Notice notice) {
  Listeners& listeners = hub_.listeners;
  switch (notice.kind) {
    case Notice::Kind::kMessage:
    case Notice::Kind::kShardMessage: {
      const bool foreign = notice.slot == Notice::kOtherOwner ||
                           (notice.slot < sharding::kSlots && has_other_owner(node_.directory, notice.slot, self()));
      if (!check_and_record_duplicate(notice)) listeners.queue_for_delivery(std::move(notice), foreign);
      return;
    }
    case Notice::Kind::kCommand:
      if (std::vector<std::string_view> words; read_words(notice.data, words) && !words.empty())
        listeners.post_monitor_line(loop_.own_clock().wall_ms() * 1000, static_cast<uint32_t>(notice.number), "lua",
                                    words);
      return;
    case Notice::Kind::kScriptCalls: return hub_.script_has_run(notice.data);
    case Notice::Kind::kClusterScan: return hub_.scan_share.hear(notice, loop_.now());
    case Notice::Kind::kAllChanged:
    case Notice::Kind::kRedirect:
    case Notice::Kind::kRedirectedKey:
    case Notice::Kind::kRedirectedKeys:
    case Notice::Kind::kRedirectedAll:
    case Notice::Kind::kRedirectBroken: return listeners.queue_for_delivery(std::move(notice));
    default: return;  // Ignore the kinds that a newer version has added.
  }
}

void ClusterPubSub::kill_scripts_on_all_ranges(ReplyDone done) {
  struct Tally {
    size_t left = 1;
    int64_t killed = 0;
    std::string error;
  };
  const auto tally = std::make_shared<Tally>();
  const auto count = [tally, done = std::move(done)](std::string_view reply) {
    if (reply.starts_with('-')) tally->error = reply;
    if (reply.starts_with(':')) tally->killed += take_head(reply).number;
    if (--tally->left > 0) return;
    done(tally->killed > 0 || tally->error.empty() ? ":" + std::to_string(tally->killed) + "\r\n" : tally->error);
  };
  tally->left += node_.directory.ranges().size();
  for (const auto& [range, bounds] : node_.directory.ranges())
    range_router_.send_command_to_leader(kKillScriptsCommand, range, count);
  count({});
}

}  // namespace cairn::server
