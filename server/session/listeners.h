// The connections of a node that get more than replies: subscribers, monitors and those with a cache.
#pragma once

#include <bitset>
#include <deque>
#include <optional>
#include <set>
#include <string_view>
#include <variant>

#include "base/listener_kind.h"
#include "server/commands/command.h"
#include "server/commands/messages/message_loss.h"
#include "server/session/client_tracking.h"
#include "server/session/shared/held_replies.h"
#include "server/session/shared/subscriptions.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace acl {
struct User;
}
struct ClientState;

// Delivers pub/sub messages, MONITOR lines and invalidations to the connections of this node, and tells the other nodes
// what these connections listen to. Notices wait in a queue, in the order of their posting, so that none lands in the
// middle of a reply.
// Thread safety: on the range loop.
class Listeners {
 public:
  explicit Listeners(SessionHub& hub) : tracking(hub), hub_(hub) {}

  // The next four functions also inform the other nodes.
  bool subscribe(uint64_t session, Topic topic, std::string_view name);  // Returns false if a limit is reached.
  void unsubscribe(uint64_t session, Topic topic, std::string_view name);
  void add_monitor(uint64_t session);
  void forget(uint64_t session);  // Ends all subscriptions, monitoring and tracking of a session.
  // Whether `user` has the right to everything that the client listens to.
  bool acl_allows_subscriptions(const ClientState& client, const acl::User& user) const;

  const Subscriptions& subscriptions() const { return subscriptions_; }
  bool has_subscribers() const;  // Whether any connection has a channel, a pattern or a shard channel.
  bool has_sentinel_port = false;
  bool monitored() const { return !monitors_.empty(); }
  // Shows a command to the monitors. `client` is the address of its sender, or "lua".
  void post_monitor_line(uint64_t wall_us, uint32_t database, std::string_view client, Argv argv);

  // Queues a notice, such as a pub/sub message, for deliver_posted_notices(), which the node calls between commands.
  // `from_other_node` means that the notice is about a slot that cluster clients expect on another node, so they do not
  // get it here.
  void queue_for_delivery(Notice notice, bool from_other_node = false);
  void queue_for_delivery(ClientTracking::Change change);
  // Queues a message of this node's sentinel. It names addresses, so it is only for the connections of one kind.
  struct SentinelAudience {
    ListenerKind kind = {};
    bool patterns = false;  // False: only connections that have subscribed to the very channel get the message.
  };
  void queue_for_delivery(std::string_view channel, std::string text, SentinelAudience audience);
  void deliver_posted_notices();
  // The subscribers that the loss concerns are closed before they get another message. Sentinel clients are not.
  void note_loss(const MessageScope& scope, bool notifies) { lost_.add(scope, notifies); }

  // end_subscriptions_of_lost_slots() names the slots that the slot map now gives to this node. Sessions that subscribe
  // to shard channels in the slots that the node has lost are informed.
  using Slots = std::bitset<sharding::kSlots>;
  void end_subscriptions_of_lost_slots(const Slots& owned_slots);

  ClientTracking tracking;
  HeldReplies held_replies;

 private:
  struct Posted {
    Notice notice;
    bool foreign = false;
    std::optional<SentinelAudience> only = std::nullopt;
  };

  void close_subscribers_of_lost_messages();
  void end_moved_shard_subscriptions();
  void deliver_to_local_subscribers(const Posted& posted);
  void push_message_to_sessions(const Subscriptions::Sessions& sessions, Argv words, const Posted& posted);

  SessionHub& hub_;
  Subscriptions subscriptions_;
  std::set<uint64_t> monitors_;
  std::deque<std::variant<Posted, ClientTracking::Change>> inbox_;
  LostMessages lost_;
  Slots own_slots_, lost_slots_;  // Shard channels in `lost_slots_` are still to be ended.
  std::string next_channel_;      // The search for the channels of lost slots continues at this name.
  bool looks_later_ = false;
};

}  // namespace cairn::server
