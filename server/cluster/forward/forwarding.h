// Commands of this node's connections that cannot run here at once: forwarded to the leader, or waiting for one, or for
// this node to know their range. First-in first-out per (connection, range), retries included. A read that is
// lost is sent again, so a write of its key waits for its answer.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/metrics.h"
#include "base/types.h"
#include "server/call/command_call.h"
#include "server/cluster/forward/key_prints.h"
#include "server/cluster/forward/relay.h"

namespace cairn::server {

struct ForwardingMetrics {
  Counter forwarded;  // sent to another node
  Counter refused;    // answered: not the leader
  Counter expired;    // no leader, or no range, within cluster.wait_for_leader
  Counter lost;       // the connection went, or no answer came, while the outcome was unknown
  Counter withdrawn;  // had to wait, and its client had closed the connection
};

// The number of a request begins with the life of its node.
inline constexpr int kRequestBits = 40;

inline constexpr std::string_view kKeyspaceDeleted = "-ERR the keyspace has been deleted; SELECT another one\r\n";

// Where a command runs, by the ranges as they are now.
struct Destination {
  enum class Kind : uint8_t {
    kRange,
    kUnknown,   // no range has its slot just now
    kReshaped,  // it is bound to a range that has changed: the reply is kReshaped
    kDeleted,   // its keyspace: the reply is kKeyspaceDeleted
  };
  Kind kind = Kind::kRange;
  RangeId range = {};
};

class ForwardingHost {
 public:
  virtual ~ForwardingHost() = default;
  // `range`: the one that the command was added for.
  virtual Destination destination(const OwnedCommand& /*command*/, RangeId range) { return {.range = range}; }
  virtual bool reads_beside(uint64_t /*session*/, RangeId /*range*/) const { return false; }  // on a follower here
  // This node leads the range and runs the command now. True: `reply` holds the answer; false: it comes by deliver().
  virtual bool leads(RangeId range) = 0;
  virtual bool execute_here(RangeId range, const CommandCall& call, std::string& reply) = 0;
  // Who should get a command of the range; 0 = unknown, this node = it is about to lead (wait).
  virtual NodeId leader_of(RangeId range) = 0;
  virtual void learn_leader(RangeId range, NodeId leader) = 0;
  virtual void deliver(const ReplyTarget& target, std::string_view reply) = 0;
  // Brings a command that waited for its range to where it runs; `deadline` goes with it. False: its range is still
  // unknown. May deliver replies before it returns.
  virtual bool resume(const CommandCall& call, Instant deadline) = 0;
};

// Thread safety: on the range loop.
class Forwarding {
 public:
  Forwarding(const Loop& loop, ForwardingHost& host, Relay& relay, const Duration& wait_for_leader)
      : loop_(loop), host_(host), relay_(relay), wait_for_leader_(wait_for_leader) {}
  // Before the first command. Requests of two lives of a node have different numbers: a late answer to the former one
  // is for nobody.
  void begin_life(Incarnation incarnation) { next_request_ = (incarnation.value << kRequestBits) + 1; }

  // True if commands of this connection for this range are under way or waiting: a new one has to queue behind them.
  bool busy(uint64_t session, RangeId range) const {
    return !streams_.empty() && streams_.find({session, range}) != streams_.end();
  }
  // `deadline`: earlier than cluster.wait_for_leader from now, for a command that has waited before.
  void add(uint64_t session, RangeId range, const CommandCall& call, Instant deadline = kNever);
  // Commands whose range this node does not know yet (it is starting, or the cluster has none): one queue for each
  // connection. While it is not empty, whatever else the connection sends has to queue behind.
  bool unrouted(uint64_t session) const {
    if (unrouted_.empty() && outdated_.empty()) return false;
    const auto found = unrouted_.find(session);
    return (found != unrouted_.end() && !found->second.empty()) || has_outdated(session);
  }
  void add_unrouted(uint64_t session, const CommandCall& call);
  void route_all();  // the ranges may be known now
  // These ranges (sorted) have lost slots. What waits for them goes to the new ranges, and until it is answered its
  // connection is unrouted(): so nothing overtakes it.
  void ranges_changed(const std::vector<RangeId>& ranges);
  void outdate(uint64_t session, RangeId range) { outdated_.insert({session, range}); }  // likewise for reads_beside()
  void on_reply(NodeId from, const ForwardReplyFrame& frame);
  void on_piece(NodeId from, const ForwardPieceFrame& frame);
  // The connection to `peer` is gone or it no longer answers.
  void peer_lost(NodeId peer);
  // Of what waits for an answer of `peer`, nothing of the large commands, or nothing but these, has left: it is tried
  // again, writes too, until its time is over.
  void peer_unsent(NodeId peer, bool large);
  // What `hop` was to pass on to `peer` may be gone.
  void relay_lost(NodeId peer, NodeId hop);
  // What waits for a leader is answered with kClientClosed, unless it is behind something under way, and so is what
  // would have to wait later.
  void client_closed(uint64_t session);
  bool closed(uint64_t session) const { return !closed_.empty() && closed_.contains(session); }
  // The connection is gone: nothing of it begins any more.
  void session_closed(uint64_t session);
  // Answers what waited too long and tries everything else that waits.
  void pump_all();
  void pump_later(Duration delay);
  void fail_all(std::string_view error);  // shutdown
  size_t waiting() const { return requests_.size() + waiting_; }
  const ForwardingMetrics& metrics() const { return metrics_; }

 private:
  struct Item {
    OwnedCommand command;
    Instant deadline = 0;
    uint64_t request = 0;  // 0 = waiting; otherwise sent to `peer`
    RangeId range;
    NodeId peer;
    NodeId hop;
    Instant sent = 0;
    uint32_t lost = 0;              // times that it was sent in vain
    std::string pieces;             // of its reply, as far as they have come
    std::optional<KeyPrints> keys;  // made when they are first compared
    bool large() const { return command.size() > kLargeFrameBytes; }
    ForwardWay way() const { return {peer, hop, large()}; }
  };
  struct Stream {
    uint64_t epoch = 0;
    size_t sent = 0;
    bool pumping =
        false;  // a reply that pump() delivers may bring the next command of the stream: the outer call takes it
    bool refused = false;  // some item came back: everything sent has to come back before anything is sent again
    bool reads = false;    // some item that is away may be a read
    Instant heard = 0;     // when the last answer, or a piece of one, has come
    std::deque<Item> items;
  };
  using Key = std::pair<uint64_t, RangeId>;

  static Item* find_item(Stream& stream, uint64_t request, NodeId from);
  void answered(const Key& key, Stream& stream, Item& item, std::string_view reply);
  void give_back(bool sent, const std::function<bool(const Item&)>& lost);
  void pump(const Key& key);
  bool has_outdated(uint64_t session) const;
  void withdraw(const Key& key);
  Instant answer_due(const Stream& stream, const Item& item) const;
  void expire(const Key& key);
  static bool follows_read(Stream& stream);
  bool may_send(RangeId range, Stream& stream);
  std::string encode(const Key& key, const Stream& stream, std::vector<std::string_view>& argv) const;
  void send_next(const Key& key, Stream& stream, std::string frame);
  void expire_unrouted();

  const Loop& loop_;
  ForwardingHost& host_;
  Relay& relay_;
  const Duration& wait_for_leader_;  // an option that may change
  Instant pump_at_ = kNever;
  std::map<Key, Stream> streams_;
  std::map<uint64_t, std::deque<Item>> unrouted_;
  std::set<Key> outdated_;  // streams whose range has changed; they may have ended
  std::map<uint64_t, Key> requests_;
  std::set<uint64_t> closed_;              // connections whose clients have closed their side
  std::map<NodeId, Instant> large_heard_;  // when a node has last answered a large command: it works on the others
  uint64_t next_request_ = 1;
  // Of all streams: other nodes remember what they refused of one that has ended, and another may follow it.
  uint64_t last_epoch_ = 0;
  size_t waiting_ = 0;
  ForwardingMetrics metrics_;
};

// The receiving side's memory of refusals: after one, the rest of the stream is refused up to that epoch, so that
// nothing overtakes what was refused. A node that starts again begins its sessions and epochs anew: refusals of its
// former life, which may even come late, do not count for them.
class RefusedStreams {
 public:
  // `target`: kPeer.
  bool refused(const ReplyTarget& target, RangeId range);
  void refuse(const ReplyTarget& target, RangeId range);
  void forget(NodeId node);

 private:
  static constexpr size_t kMax = 100'000;
  struct Key {
    NodeId node;
    uint64_t session;
    RangeId range;
    friend auto operator<=>(const Key&, const Key&) = default;
  };
  struct Refusal {
    uint64_t life = 0;
    uint64_t epoch = 0;
    friend auto operator<=>(const Refusal&, const Refusal&) = default;
  };
  std::map<Key, Refusal> refusals_;
};

}  // namespace cairn::server
