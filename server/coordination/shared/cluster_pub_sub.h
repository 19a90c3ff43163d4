// Carries notices between the nodes: who subscribes to what, published messages, and changed keys for client-side
// caches (docs/design/replication.md#pubsub).
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <set>
#include <unordered_map>

#include "server/call/peers.h"
#include "server/coordination/shared/key_counts.h"
#include "server/coordination/shared/message_handovers.h"
#include "server/routing/range_router.h"

namespace cairn::server {

class SystemRowStore;

// Each node sends each other one a numbered stream of frames. The receiver notices a gap or silence. It then asks for
// all listeners again, and has its clients drop their caches.
// Invariant: a subscriber that may have missed a message is closed. Thread safety: on the range loop.
class ClusterPubSub final : DataPlanePart, public Peers {
 public:
  ClusterPubSub(const DataPlanePart& part, Ranges& ranges, Relay& relay, RangeRouter& range_router,
                SystemRowStore& system_rows, SessionHub& hub)
      : DataPlanePart(part),
        ranges_(ranges),
        relay_(relay),
        range_router_(range_router),
        system_rows_(system_rows),
        hub_(hub) {}

  // Peers
  NodeId self() const override;
  const SubscriberCounts& audience() const override { return *audience_; }
  void announce_subscriber_count(Topic topic, std::string_view name, uint64_t listeners) override;
  void queue_notice(NodeId node, const Notice& notice) override;
  void flush_notices_before_reply(NodeId node) override;
  void await_peer_acks(Task done) override;
  void ask_about_clients(std::string words, Duration limit, std::function<void(PeerAnswers)> done) override;
  void count_keys(std::function<void(KeyCounts)> done) override;
  KeyCounts count_keys_here() const override;
  void find_busy_keys(std::function<void(BusyKeys)> done) override;
  void assign_sender_and_sequence(Notice& message, uint64_t session) override;
  void kill_scripts_on_all_ranges(ReplyDone done) override;

  const std::shared_ptr<SubscriberCounts>& shared_audience() const { return audience_; }
  // `done` runs when every member has applied the system range up to `index`, or after `limit`. It gets those that
  // have.
  void await_applied_on_peers(LogIndex index, Duration limit, std::function<void(PeerAnswers)> done);

  // Sends the published messages and key changes of a range that is led here to the clients that listen for them.
  // `origin` awaits the reply of their command. It calls no replica.
  void distribute_notices(RangeId range, const ReplyAddress& origin, Notices notices);
  bool is_any_peer_congested() const;  // Whether some node takes messages more slowly than they come.
  // Whether messages would be lost, or taken for lost, if the process ended now.
  bool owes_messages() const { return homeward_bytes_ > 0 || !ending_.empty(); }

  void on_notices_frame(const PeerIdentity& from, std::string_view frame);
  void resend_subscriptions_on_connect(NodeId node);  // The node is reachable again or has restarted.
  void tick(Instant now);
  // Sends each waiting published message to the range that has the slot of its channel. Call it at the end of an
  // iteration of the event loop. It may give work to local replicas.
  void forward_messages_for_ordering();
  void flush_pending_notices();  // Sends the queued messages and key changes to the other nodes. Call it after
                                 // forward_messages_for_ordering().

 private:
  struct Peer {
    uint64_t sent = 0;  // The number of the last frame that was sent to the peer.
    Instant sent_at = 0;
    Instant news_at = 0;           // When a frame that was not empty has last been sent.
    std::string pending;           // The encoded messages, key changes and subscriptions for the next frame.
    bool precede_replies = false;  // Some of `pending` must be sent before the next command reply to the peer.
    // The last frames, sent or dropped, whose loss would cost a message, and a change of this node's listeners.
    uint64_t last_message_frame = 0, last_listeners_frame = 0;
    bool has_pending_messages = false, has_pending_listeners = false;

    bool has_subscribed = false;       // The peer has had a subscriber in its present life.
    bool lacks_subscriptions = false;  // This node may not know all subscriptions of the peer.
    Incarnation life;
    uint64_t received = 0;
    Instant heard_at = 0;
    bool silent = false;
    // The changed keys of one write that the peer has reported so far, while the rest is still to come.
    std::vector<std::string> changed;
  };
  // What a request for confirmation (Notice kConfirm) asks a peer in addition. The value travels in the field `slot`.
  enum class Question : uint16_t { kKeyCounts = 0, kClients = 1, kKeySample = 2, kNone = Notice::kNoSlot };
  using Answered = std::move_only_function<void(PeerAnswers)>;
  struct Confirmation {
    std::set<NodeId> missing;
    Answered done;
    std::map<NodeId, std::string> answers = {};
    bool is_for_subscriber = false;  // A node that does not confirm has to treat the subscription as lost.
  };
  // The published messages whose channels hash to one slot of another range. Only one batch is under way at a time,
  // even if the slot moves, because a message that was overtaken would be dropped as a duplicate.
  struct Homeward {
    std::string pending;
    std::string under_way;  // The batch stays here until it is answered, because a refused one is sent again.
    uint64_t first_pending = 0, first_under_way = 0;               // The numbers of the first messages in those two.
    std::vector<ReplyAddress> held_by_pending, held_by_under_way;  // Their holds in Listeners::held_replies.
    Instant retry_at = 0, failing_since = kNever;
    bool has_dropped = false;  // A loss is still to be announced.
  };

  // cluster_pub_sub.cc
  void send_pending_notices(NodeId node, Peer& peer);
  uint64_t bytes_queued_for(NodeId node) const;
  void send_subscriptions(NodeId node);
  void dispatch_peer_notice(NodeId from, Notice notice);
  void record_peer_subscriber_count(NodeId from, const Notice& notice);
  std::set<NodeId> reachable_peers() const;
  void send_request_and_await_peers(std::set<NodeId> nodes, Notice request, Duration limit, Answered done);
  void await_subscription_on_peers(Task done);
  void repeat_subscription_requests(NodeId node);
  void stop_awaiting_unreachable_peers();
  void void_subscriptions_at(NodeId node);
  std::string answer_question(const Notice& request);
  // `by` is 0 if the time is over.
  void record_peer_answer_or_timeout(uint64_t number, NodeId by, std::string answer = {});

  // cluster_pub_sub_delivery.cc
  void route_published_message(RangeId range, const ReplyAddress& origin, Notice message);
  void on_homeward_reply(Homeward& way, std::string_view reply);
  void send_key_invalidations(NodeId client_node, Notices notices);
  void queue_notice_before_reply(NodeId node, const Notice& notice);
  void batch_peer_key_invalidation(NodeId from, Notice notice);
  void deliver_to_local_clients(Notice notice);
  bool check_and_record_duplicate(const Notice& message);

  // cluster_pub_sub_losses.cc
  void take_notice_of_own_leader(const Notice& notice);
  void announce_that_scripts_publish();
  void note_that_scripts_publish();
  MessageScope widened_by_scripts(MessageScope scope) const;
  void announce_loss(const MessageScope& scope);
  void tell_nodes_with_subscribers(const Notice& notice);
  void announce_ended_tenures();
  void note_first_subscription(NodeId node);
  void replace_subscriptions_of(NodeId node);
  Notice frame_history(const Peer& peer) const;
  void judge_gap(Peer& peer, uint64_t received, Decoder frame);
  void follow_leaders(NodeId from, const Notice& notice);
  void finish_handovers();
  void receive_message(NodeId from, Notice message);
  void close_subscribers(const MessageScope& scope);
  void close_subscribers_of_unled_ranges(Instant now);
  void watch_for_losses(Instant now);

  Ranges& ranges_;
  Relay& relay_;
  RangeRouter& range_router_;
  SystemRowStore& system_rows_;
  SessionHub& hub_;
  KeyCounter key_counter_{loop_, node_, ranges_};
  const std::shared_ptr<SubscriberCounts> audience_ = std::make_shared<SubscriberCounts>();
  std::map<NodeId, Peer> peers_;
  std::map<uint64_t, Confirmation> confirmations_;
  uint64_t last_number_ = 0;  // The last number that was given to a confirmation or a message.
  std::map<uint16_t, Homeward> homeward_;
  size_t homeward_bytes_ = 0;
  // The number of each sender's last message, by which repeated messages are dropped.
  std::unordered_map<uint64_t, uint64_t> seen_, seen_before_;
  Instant seen_since_ = 0;
  // How many names have got their first subscriber here, and how many of those the other nodes have confirmed.
  uint64_t new_names_ = 0, confirmed_names_ = 0;
  MessageHandovers handovers_;
  // The tenures of this node whose ends are still to be announced, each with last_number_ at that end.
  std::deque<std::pair<Tenure, uint64_t>> ending_;
  std::map<Tenure, Instant> ended_;  // The ends that this node has recently announced.
  Instant scripts_publish_until_ = 0, tell_of_scripts_at_ = 0;
  // The ranges for which this node reaches no leader, and since when their subscribers have not been closed.
  std::map<RangeId, Instant> unled_since_;
  Instant look_for_leaders_at_ = 0;
  std::vector<NodeId> receivers_;  // This buffer is kept only to save allocations.
};

}  // namespace cairn::server
