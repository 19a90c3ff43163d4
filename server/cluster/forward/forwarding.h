// Commands of this node's connections that cannot run here at once: they are forwarded to the leader of their range, or
// wait for a leader, or wait until this node knows their range. The commands of one connection for one range form a
// stream, and each sending of a command is a request with a new number.
//
// Invariant: a stream is sent first in, first out, retries included. After a refusal it sends nothing until all that it
// has sent has come back.
// Invariant: a write is sent again only when it is known not to be applied. A write whose reply is lost is in doubt,
// and its stream waits until a leader has said what became of it.
// Invariant: the floor, which tells leaders whose receipts they may drop, never passes a request that still needs its
// receipt. So the floor never falls.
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
#include "server/cluster/forward/in_doubt_resolver.h"
#include "server/cluster/forward/key_hashes.h"
#include "server/cluster/forward/refused_forward_streams.h"
#include "server/cluster/forward/relay.h"
#include "server/cluster/forward/unrouted_commands.h"

namespace cairn::server {

struct ForwardingMetrics {
  Counter forwarded;  // The commands that were sent to another node.
  Counter refused;    // The commands that their receiver refused, because it was not the leader.
  Counter expired;    // The commands that found no leader, or no range, within cluster.wait_for_leader.
  Counter doubted;    // The commands whose reply was lost, so that a leader was asked for their outcome.
  Counter lost;       // The commands whose outcome no node could tell.
  Counter withdrawn;  // The waiting commands that were dropped because their client had closed the connection.
};

// After a client has closed its side of the connection, its command may still look for a leader for this long.
inline constexpr Duration kClosedClientGrace = 250 * kMillisecond;

inline constexpr std::string_view kKeyspaceDeleted = "-ERR the keyspace has been deleted; SELECT another one\r\n";

// Returns the reply that makes a session run this call as a transaction across ranges (leaving.h).
std::string sent_back_reply(const CommandCall& call);

// Where a command runs, by the ranges as they are now.
struct Destination {
  enum class Kind : uint8_t {
    kRange,
    kUnknown,   // No known range has the command's slot just now.
    kReshaped,  // The command is bound to a range whose bounds have changed, and gets the reply kReshaped.
    kDeleted,   // The command's keyspace was deleted, so the reply is kKeyspaceDeleted.
    // The command needs all keys in one range, but that range has split. Its session runs it again as a transaction.
    kSplit,
  };
  Kind kind = Kind::kRange;
  RangeId range = {};
};

class ForwardingHost {
 public:
  virtual ~ForwardingHost() = default;
  // Returns where the command has to run now. `range` is the range for which it was queued.
  virtual Destination destination(const OwnedCommand& /*command*/, RangeId range) { return {.range = range}; }
  // Whether a local follower replica is serving reads of this connection in this range.
  virtual bool reads_beside(uint64_t /*session*/, RangeId /*range*/) const { return false; }
  // This node is the leader of the range, even if it takes no commands just now.
  virtual bool is_elected(RangeId /*range*/) const { return false; }
  // leads() says whether this node leads the range and can run commands now. execute_here() then runs one, and returns
  // true if `reply` holds the answer, or false if the answer comes later by deliver().
  virtual bool leads(RangeId range) = 0;
  virtual bool execute_here(RangeId range, const CommandCall& call, std::string& reply) = 0;
  // Returns the node to send the range's commands to. 0: unknown. This node: it is about to lead, so the commands wait.
  virtual NodeId leader_of(RangeId range) = 0;
  virtual void learn_leader(RangeId range, NodeId leader) = 0;
  virtual void deliver(const ReplyTarget& target, std::string_view reply) = 0;
  // Returns the range's term and commit index as known here. None: the range does not store the replies of forwarded
  // writes, so a lost reply cannot be recovered.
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
  // Call it before the first command. It starts the request numbers from the node's boot counter, so that a late answer
  // to a request from before a restart matches no request.
  void begin_life(Incarnation incarnation) { floor_ = next_request_ = (incarnation.value << kRequestBits) + 1; }

  // True if commands of this connection for this range are under way or waiting: a new one has to queue behind them.
  bool busy(uint64_t session, RangeId range) const {
    return !streams_.empty() && streams_.find({session, range}) != streams_.end();
  }
  // Queues a command for forwarding. A command that has waited before brings its `deadline`, which is earlier than the
  // usual cluster.wait_for_leader from now.
  void add(uint64_t session, RangeId range, const CommandCall& call, Instant deadline = kNever);
  // Adds a write that ran on this node, and whose log entry may or may not have committed. The client gets `reply` if
  // it has. Otherwise the command runs again.
  void add_doubted(uint64_t session, RangeId range, const CommandCall& call, const InDoubtWrite& doubt,
                   std::string reply, Instant deadline);
  // Commands whose range this node does not know yet (it is starting, or the cluster has none): one queue for each
  // connection. While it is not empty, whatever else the connection sends has to queue behind.
  bool unrouted(uint64_t session) const {
    return (unrouted_.size() > 0 && unrouted_.has(session)) || (!outdated_.empty() && has_outdated(session));
  }
  void add_unrouted(uint64_t session, const CommandCall& call);
  void route_all();  // Tries again to route the commands whose range was unknown.
  // Reports that these ranges (sorted) have lost slots. The commands that wait for them go to the new ranges. Until
  // those are answered, later commands of their connections are held back, so that none overtakes them.
  void ranges_changed(const std::vector<RangeId>& ranges);
  // Holds back a connection's later commands until its follower reads in a range that has lost slots are answered.
  void outdate(uint64_t session, RangeId range) { outdated_.insert({session, range}); }
  // Holds back the later commands of a connection until its script, which a leader has returned to be run as a
  // transaction across ranges, is answered.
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
  // Reports that the commands queued for `peer` were never sent: the large ones if `large`, and otherwise the small
  // ones. They are tried again, writes too, until their deadline.
  void peer_unsent(NodeId peer, bool large);
  // Reports that the commands which the node `hop` was to relay to `peer` may be lost.
  void relay_lost(NodeId peer, NodeId hop);
  // Reports that the client has closed its side. Its commands that wait for a leader, now or later, are answered with
  // kClientClosed, unless they are queued after a command that is under way.
  void client_closed(uint64_t session);
  bool closed(uint64_t session) const { return !closed_.empty() && closed_.contains(session); }
  // Reports that the client's connection is gone. None of its waiting commands is started any more.
  void session_closed(uint64_t session);
  // Answers what waited too long and tries everything else that waits.
  void pump_all();
  void pump_later(Duration delay);
  void fail_all(std::string_view error);  // At shutdown, answers all commands with this error.
  size_t waiting() const { return requests_.size() + waiting_ + unrouted_.size(); }
  const ForwardingMetrics& metrics() const { return metrics_; }

 private:
  struct Item {
    Item(const CommandCall& call, Instant now, Instant until) : command(call), arrived(now), deadline(until) {}
    OwnedCommand command;
    Instant arrived = 0;
    Instant deadline = 0;
    uint64_t request = 0;  // The number under which the command was sent to `peer`. 0: it waits to be sent.
    RangeId range;
    NodeId peer;
    NodeId hop;
    Instant sent = 0;
    uint32_t lost = 0;              // times that it was sent in vain
    std::string pieces;             // The fragments of a long reply that have arrived so far.
    std::optional<KeyHashes> keys;  // The hashes of the command's keys. They are computed when they are first needed.
    // Set if the leader was asked to store the reply, so that it can be recovered if it is lost.
    std::optional<KnownLog> log;
    // The reply was lost, and a leader is being asked for the outcome. The command still counts as sent.
    bool asking = false;
    bool doubted = false;    // The command's outcome is unknown now, or was at some time.
    bool overtaken = false;  // a later write of one of its keys may have been applied
    const KeyHashes& prints() { return keys ? *keys : keys.emplace(command); }
    bool large() const { return command.size() > kLargeFrameBytes; }
    ForwardWay way() const { return {peer, hop, large()}; }
  };
  using Items = LazyQueue<std::unique_ptr<Item>, 16>;
  struct StreamState {
    uint64_t epoch = 0;
    size_t sent = 0;
    // The most commands that may be sent and unanswered. It drops to 1 when a leader returns a command to be run as a
    // transaction, because the leader then refuses all later ones.
    size_t window = SIZE_MAX / 2;
    // pump() is running, so a nested call leaves new commands to the outer one.
    bool pumping = false;
    // A command was refused. Nothing is sent again until all sent commands have been answered or refused.
    bool refused = false;
    // Some unanswered command may be a read whose reply the leader does not store, so it may have to run again.
    bool reads = false;
    // A write has had to wait for a read. From then on, leaders store the replies of reads that precede writes.
    bool read_receipts = false;
    bool long_reads = false;    // A reply to a read was too long for the leader to store it for recovery.
    bool lacks_leader = false;  // The queued commands wait because their range has no known leader.
    // A leader has returned a command to be run as a transaction, which explains why it refuses later ones.
    bool sent_back = false;
    // How often since the last answer the timeout was extended because a leader held a command without running it.
    uint8_t credits = 0;
    Instant heard = 0;          // When the last reply, or a fragment of one, arrived.
    Instant patient_until = 0;  // No item that waits is given up before this time.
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
  void pump(Streams::iterator at);
  bool has_outdated(uint64_t session) const;
  bool has_script(uint64_t session) const;
  void withdraw(const Key& key);
  Instant answer_due(const Stream& stream, const Item& item) const;
  void expire(const Key& key);
  bool waits_behind_work(const Stream& stream, const Item& item) const;
  bool follows_script(const Item& item) const;
  static bool follows_read(Stream& stream, Item& next);
  static bool precedes_write(Stream& stream, Item& read);
  bool may_send(RangeId range, Stream& stream, Item& item);
  // Returns the frame that forwards the command, or an empty string if the command is too long.
  std::string encode(uint64_t session, const Stream& stream, const Item& item);
  void send_next(Streams::iterator at, Item& item, std::string frame);

  const Loop& loop_;
  ForwardingHost& host_;
  Relay& relay_;
  const Duration& wait_for_leader_;  // A reference to the setting, which may change while the node runs.
  Instant pump_at_ = kNever;
  Instant last_leader_search_ = 0;
  Streams streams_;
  // Map nodes kept for reuse, because a pipeline over many ranges opens a stream for nearly every command.
  std::vector<Streams::node_type> spare_streams_;
  // Counts the removals from `streams_`. While it is unchanged, iterators into that map stay valid.
  uint64_t streams_ended_ = 0;
  ForwardFrame frame_;  // This buffer is kept only to save allocations.
  UnroutedCommands unrouted_;
  // The connections and ranges that had commands under way when the range lost slots. Those may have ended since.
  std::set<Key> outdated_;
  boost::unordered_flat_map<uint64_t, Request> requests_;
  // The scripts that hold back later commands of their connection, by session and sequence number.
  std::set<std::pair<uint64_t, uint64_t>> scripts_;
  std::set<uint64_t> closed_;  // connections whose clients have closed their side
  // When each node last answered a large command, which shows that it is working on the other large ones.
  std::map<NodeId, Instant> large_heard_;
  uint64_t next_request_ = 1;
  uint64_t floor_ = 1;  // Every write with a lower request number has had its answer.
  // The last epoch given to any stream of forwarded commands. Epochs are never reused, because other nodes remember
  // which ones they have refused, even after the stream has ended.
  uint64_t last_epoch_ = 0;
  size_t waiting_ = 0;  // The number of queued commands that have a range and are not sent yet.
  ForwardingMetrics metrics_;
};

}  // namespace cairn::server
