// Commands of this node's connections that cannot run here at once: they are forwarded to the leader of their range, or
// wait for a leader, or wait until this node knows their range. The commands of one connection for one range form a
// stream, and each sending of a command is a request with a new number.
//
// Invariant: a stream is sent first in, first out, retries included. After a refusal it sends nothing until all that it
// has sent has come back.
// Invariant: a write is sent again only when it is known not to be applied. A write whose reply is lost is in doubt,
// and its stream waits until a leader has said what became of it.
// Invariant: a write that was given up never runs behind a later command of this node. Nothing is forwarded to its
// range until a leader has set a fence against it. Invariant: the floor, which tells leaders whose receipts they may
// drop, never passes a request that still needs its receipt. So the floor never falls.
//
// Example: a client of node 2 pipelines INCR a and INCR b. Both keys lie in range 5, which node 1 leads.
// 1. The commands leave as requests 41 and 42. The client then sends GET c, also for range 5, which leaves as 43.
// 2. Node 1 commits request 41 and dies before it answers. The GET is taken back, and both INCRs are in doubt.
// 3. Node 3 is elected. It has the receipt of 41, so the client gets that reply. It says that 42 was not applied.
// 4. Now nothing of the stream is under way. INCR b and GET c go to node 3 in this order, under new numbers.
//
// A read that is lost is sent again, so a write of its key waits for its answer. Once a write has had to wait so, the
// reads of its stream ask for receipts as writes do, and no write waits for those reads.
//
// A command is given up when its stream has had no leader for cluster.wait_for_leader. The time behind earlier commands
// that a leader works on does not count, and neither does the time in a leader's queue.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/lazy_queue.h"
#include "base/metrics.h"
#include "base/types.h"
#include "server/call/command_call.h"
#include "server/routing/forward/command_writer.h"
#include "server/routing/forward/in_doubt_resolver.h"
#include "server/routing/forward/key_hashes.h"
#include "server/routing/forward/refused_forward_streams.h"
#include "server/routing/forward/relay.h"
#include "server/routing/forward/unrouted_commands.h"

namespace cairn::server {

struct ForwardingMetrics {
  Counter forwarded;  // sent to another node
  Counter refused;    // answered: not the leader
  Counter expired;    // no leader, or no range, within cluster.wait_for_leader
  Counter doubted;    // the reply was lost, and a leader was asked for it
  Counter lost;       // nobody could tell the outcome
  Counter withdrawn;  // had to wait, and its client had closed the connection
};

// For so long a command of a client that has closed its side may look for its leader. It has not waited by then.
inline constexpr Duration kClosedClientGrace = 250 * kMillisecond;

inline constexpr std::string_view kKeyspaceDeleted = "-ERR the keyspace has been deleted; SELECT another one\r\n";

// Returns the reply that makes a session run this call as a transaction across ranges (leaving.h).
std::string sent_back_reply(const CommandCall& call);

// Where a command runs, by the ranges as they are now.
struct Destination {
  enum class Kind : uint8_t {
    kRange,
    kUnknown,   // no range has its slot just now
    kReshaped,  // it is bound to a range that has changed: the reply is kReshaped
    kDeleted,   // its keyspace: the reply is kKeyspaceDeleted
    kSplit,     // It needs a sole range, and that has split. So it goes back to its session, to run as a transaction.
  };
  Kind kind = Kind::kRange;
  RangeId range = {};
};

class ForwardingHost {
 public:
  virtual ~ForwardingHost() = default;
  // `range`: the one that the command was added for.
  virtual Destination destination(const OwnedCommand& /*command*/, RangeId range) { return {.range = range}; }
  virtual MemoryBudget& memory_budget() const { return MemoryBudget::or_unlimited(nullptr); }
  // Whether this node still coordinates an earlier command of the same connection on a convergent key of `command`.
  virtual bool is_behind(const OwnedCommand& /*command*/) const { return false; }
  virtual bool reads_beside(uint64_t /*session*/, RangeId /*range*/) const { return false; }  // on a follower here
  // The range takes no commands for a moment without having lost its leader: this node is that leader, or the range
  // splits, merges or has just been replaced. While all its nodes answer, it only passes from one leader to the next.
  virtual bool counts_as_led(RangeId /*range*/) const { return false; }
  // This node leads the range and runs the command now. True: `reply` holds the answer; false: it comes by deliver().
  virtual bool leads(RangeId range) = 0;
  virtual bool execute_here(RangeId range, const CommandCall& call, std::string& reply) = 0;
  // Who should get a command of the range; 0 = unknown, this node = it is about to lead (wait).
  virtual NodeId leader_of(RangeId range) = 0;
  virtual void learn_leader(RangeId range, NodeId leader) = 0;
  virtual void deliver(const ReplyTarget& target, std::string_view reply) = 0;
  // None: the range keeps no receipts, so nobody can be asked about its writes.
  virtual std::optional<KnownLog> known_log(RangeId /*range*/) { return std::nullopt; }
  virtual void inquire(InDoubtQuery inquiry) = 0;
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
  void begin_life(Incarnation incarnation) { floor_ = next_request_ = (incarnation.value << kRequestBits) + 1; }

  // True if commands of this connection for this range are under way or waiting: a new one has to queue behind them.
  bool busy(uint64_t session, RangeId range) const {
    return !streams_.empty() && streams_.find({session, range}) != streams_.end();
  }
  // `deadline`: earlier than cluster.wait_for_leader from now, for a command that has waited before.
  void add(uint64_t session, RangeId range, const CommandCall& call, Instant deadline = kNever);
  // The same for a command whose range was looked up just now.
  void add_located(uint64_t session, RangeId range, const CommandCall& call);
  // A command that ran here. It gets `reply` if the entry in doubt has committed, and else runs again.
  void add_doubted(uint64_t session, RangeId range, const CommandCall& call, const InDoubtWrite& doubt,
                   std::string reply, Instant deadline);
  // Commands whose range this node does not know yet (it is starting, or the cluster has none): one queue for each
  // connection. While it is not empty, whatever else the connection sends has to queue behind.
  bool unrouted(uint64_t session) const {
    return (unrouted_.size() > 0 && unrouted_.has(session)) || (!outdated_.empty() && has_outdated(session));
  }
  void add_unrouted(uint64_t session, const CommandCall& call);
  void route_all();  // the ranges may be known now
  // These ranges (sorted) have lost slots. What waits for them goes to the new ranges, and until it is answered its
  // connection is unrouted(): so nothing overtakes it.
  void ranges_changed(const std::vector<RangeId>& ranges);
  void outdate(uint64_t session, RangeId range) { outdated_.insert({session, range}); }  // likewise for reads_beside()
  // A script has come back, to run as a transaction. Later commands of its connection wait here until it is answered.
  void hold_behind(const ReplyAddress& script) { scripts_.emplace(script.id, script.sequence); }
  void go_on_behind(const ReplyAddress& answered) {
    if (!scripts_.empty() && scripts_.erase({answered.id, answered.sequence}) != 0) script_answered(answered.id);
  }
  // A call of the node's own, such as a step of a transaction, has last had to look for a leader at this time.
  Instant last_leader_search() const { return last_leader_search_; }
  void note_leader_search(const ReplyTarget& target) {
    if (target.kind == ReplyTarget::Kind::kCallback) last_leader_search_ = loop_.now();
  }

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
  size_t waiting() const { return requests_.size() + waiting_ + unrouted_.size(); }
  const ForwardingMetrics& metrics() const { return metrics_; }

 private:
  struct ItemState {
    Instant arrived = 0;
    Instant deadline = 0;
    uint64_t request = 0;  // 0 = waiting; otherwise sent to `peer`
    RangeId range;
    NodeId peer;
    NodeId hop;
    Instant sent = 0;
    uint32_t lost = 0;            // times that it was sent in vain
    std::optional<KnownLog> log;  // The command has asked for a receipt.
    bool asking = false;          // it is in doubt, and counts as sent
    bool doubted = false;         // now or before
    bool overtaken = false;       // A later command on one of its keys may have run.
  };
  struct Item : ItemState {
    OwnedCommand command;
    std::string pieces;  // of its reply, as far as they have come
    std::unique_ptr<MemoryReservation> pieces_memory;
    std::optional<KeyHashes> keys;  // made when they are first compared
    const KeyHashes& prints() { return keys ? *keys : keys.emplace(command); }
    bool large() const { return command.size() > kLargeFrameBytes; }
    ForwardWay way() const { return {peer, hop, large()}; }
  };
  using Items = LazyQueue<std::unique_ptr<Item>, 16>;
  struct StreamState {
    uint64_t epoch = 0;
    size_t sent = 0;
    // So many items may be away. A leader refuses all that follow a command which it sends back, so that shrinks it.
    size_t window = SIZE_MAX / 2;
    bool pumping =
        false;  // a reply that pump() delivers may bring the next command of the stream: the outer call takes it
    bool refused = false;        // some item came back: everything sent has to come back before anything is sent again
    bool reads = false;          // some item that is away may be a read without a receipt
    bool read_receipts = false;  // A write has waited for a read, so reads before writes ask for receipts.
    bool long_reads = false;     // A reply to a read was too long to be worth a receipt.
    bool lacks_leader = false;   // What waits here waits for a leader.
    bool sent_back = false;      // A leader has sent a command back (leaving.h), which explains its refusals.
    uint8_t credits = 0;         // Leaders have held commands so often since the last answer, and not run them.
    Instant heard = 0;           // when the last answer, or a piece of one, has come
    Instant flowed_until = 0;    // Up to this time each answer has come within kClosedClientGrace of the one before.
    Instant patient_until = 0;   // No item that waits is given up before this time.
  };
  struct Stream : StreamState {
    Items items;
  };
  using Key = std::pair<uint64_t, RangeId>;
  using Streams = std::map<Key, Stream>;
  struct Request {
    Streams::iterator stream;
    Item* item = nullptr;
  };

  Streams::iterator open_stream(const Key& key);
  void end_stream(Streams::iterator at);
  void answered(Request request, std::string_view reply);
  Item& insert(Stream& stream, const CommandCall& call, Instant deadline);
  void take_back(Stream& stream, Item& item);
  void note_progress(const Key& key, Stream& stream);
  void credit_time_at_leader(Stream& stream, const Item& item);
  void script_answered(uint64_t session);
  void inquire(Stream& stream, Item& item, const InDoubtWrite& doubt, std::string kept_reply = {});
  void settle(uint64_t request, WriteStatus finding, std::string_view reply);
  static void note_overtaking(Stream& stream, Item& item);
  void raise_floor();
  void give_back(bool sent, const std::function<bool(const Item&)>& lost);
  void pump(const Key& key);
  void pump(Streams::iterator at, const Item* located = nullptr);  // That item is still in the range of its stream.
  bool has_outdated(uint64_t session) const;
  bool has_script(uint64_t session) const;
  bool is_in_grace(const Stream& stream, const Item& item, RangeId range, bool leader_is_named = false) const;
  bool keeps_unrouted(uint64_t session);
  void withdraw(const Key& key);
  void withdraw_unrouted(uint64_t session);
  void fence(const Item& given_up);
  void ask_for_fence(RangeId range);
  Instant answer_due(const Stream& stream, const Item& item) const;
  void expire(const Key& key);
  bool waits_behind_work(const Stream& stream) const;
  bool follows_script(const Item& item) const;
  static bool follows_read(Stream& stream, Item& next);
  static bool precedes_write(Stream& stream, Item& read);
  bool may_send(RangeId range, Stream& stream, Item& item);
  bool send_next(Streams::iterator at, Item& item);  // False: the command is too long for a frame.
  void keep_spare(std::unique_ptr<Item> item);

  const Loop& loop_;
  ForwardingHost& host_;
  Relay& relay_;
  const Duration& wait_for_leader_;  // an option that may change
  Instant pump_at_ = kNever;
  Instant last_leader_search_ = 0;
  Streams streams_;
  std::vector<Streams::node_type> spare_streams_;  // A pipeline over many ranges begins one for nearly each command.
  std::vector<std::unique_ptr<Item>> spare_items_;
  uint64_t streams_ended_ = 0;  // While it stays the same, so do the iterators.
  CommandWriter writer_{relay_};
  UnroutedCommands unrouted_;
  std::set<Key> outdated_;  // streams whose range has changed; they may have ended
  boost::unordered_flat_map<uint64_t, Request> requests_;
  std::set<std::pair<uint64_t, uint64_t>> scripts_;  // session and sequence of those that others wait behind
  std::set<uint64_t> closed_;                        // connections whose clients have closed their side
  std::map<NodeId, Instant> large_heard_;  // when a node has last answered a large command: it works on the others
  // For a closed connection, until when its unrouted commands may wait for the ranges that a split or merge has made.
  std::map<uint64_t, Instant> unrouted_until_;
  Instant newborn_until_ =
      0;  // Up to this time a range that a split or merge has made may be electing its first leader.
  std::map<RangeId, InDoubtWrite> unfenced_;  // The last write that was given up in each range that lacks its fence.
  uint64_t next_request_ = 1;
  uint64_t floor_ = 1;  // no write with a lower request is without an answer
  // Of all streams: other nodes remember what they refused of one that has ended, and another may follow it.
  uint64_t last_epoch_ = 0;
  size_t waiting_ = 0;  // items of streams that are not sent
  ForwardingMetrics metrics_;
};

}  // namespace cairn::server
