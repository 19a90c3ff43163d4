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
// that a leader works on does not count, and neither does the time in a leader's queue. A client's write that is in
// doubt cannot be refused, so it waits for cluster.wait_for_outcome, unless the client closes its connection.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/types.h"
#include "server/call/command_call.h"
#include "server/routing/forward/command_writer.h"
#include "server/routing/forward/connection_order.h"
#include "server/routing/forward/forward_stream.h"
#include "server/routing/forward/forwarding_host.h"
#include "server/routing/forward/refused_forward_streams.h"
#include "server/routing/forward/relay.h"
#include "server/routing/forward/write_fences.h"

namespace cairn::server {

inline constexpr std::string_view kKeyspaceConverted =
    "-TRYAGAIN the keyspace has just been converted; the command was not applied\r\n";
inline constexpr std::string_view kKeyspaceDeleted = "-ERR the keyspace has been deleted; SELECT another one\r\n";

// Returns the reply that makes a session run this call as a transaction across ranges (leaving.h).
std::string sent_back_reply(const CommandCall& call);

// Thread safety: on the range loop.
class Forwarding {
 public:
  Forwarding(const Loop& loop, ForwardingHost& host, Relay& relay, const Duration& wait_for_leader,
             const Duration* wait_for_outcome = nullptr);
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
  bool unrouted(uint64_t session) const { return connections_.must_queue(session); }
  void add_unrouted(uint64_t session, const CommandCall& call);
  // These ranges (sorted) have lost slots. What waits for them goes to the new ranges, and until it is answered its
  // connection is unrouted(): so nothing overtakes it.
  void ranges_changed(const std::vector<RangeId>& ranges);
  ConnectionOrder& connections() { return connections_; }
  // If this answers a script that later commands wait behind (ConnectionOrder::hold_behind), they continue.
  void go_on_behind(const ReplyAddress& answered) {
    if (connections_.release(answered)) script_answered(answered.id);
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
  bool closed(uint64_t session) const { return connections_.is_closed(session); }
  // The connection is gone: nothing of it begins any more.
  void session_closed(uint64_t session);
  // Answers what waited too long and tries everything else that waits.
  void pump_all();
  void pump_later(Duration delay);
  void fail_all(std::string_view error);  // shutdown
  size_t waiting() const { return requests_.size() + waiting_ + connections_.queued(); }
  // The longest time for which a leader has sent nothing on a stream that has a command in flight. Commands that may
  // work for long do not count.
  Duration longest_silence() const;
  const ForwardingMetrics& metrics() const { return metrics_; }

 private:
  using Item = ForwardedCommand;
  using Stream = ForwardStream;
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
  void begin_wait_for_outcome(Item& item) const;
  bool awaits_outcome(uint64_t session, const Item& item) const;
  bool waits_on_for_outcome(uint64_t session, Stream& stream, Item& unanswered);
  std::optional<RangeId> find_heir(uint64_t request);
  void settle(uint64_t request, WriteStatus finding, std::string_view reply);
  void raise_floor();
  void give_back(bool sent, const std::function<bool(const Item&)>& lost);
  void pump(const Key& key);
  void pump(Streams::iterator at, const Item* located = nullptr);  // That item is still in the range of its stream.
  bool is_in_grace(const Stream& stream, const Item& item, RangeId range, bool leader_is_named = false) const;
  void withdraw(const Key& key);
  void restart_waiting_time(Stream& stream) const;
  Instant answer_due(const Stream& stream, const Item& item) const;
  void expire(const Key& key);
  bool waits_for_local_command(const Item& item) const;
  bool may_send(RangeId range, Stream& stream, Item& item);
  bool send_next(Streams::iterator at, Item& item);  // False: the command is too long for a frame.
  void keep_spare(std::unique_ptr<Item> item);

  const Loop& loop_;
  ForwardingHost& host_;
  Relay& relay_;
  const Duration& wait_for_leader_;         // an option that may change
  const Duration* const wait_for_outcome_;  // The same. Null: a write in doubt waits no longer than others.
  Instant pump_at_ = kNever;
  Instant last_leader_search_ = 0;
  Streams streams_;
  std::vector<Streams::node_type> spare_streams_;  // A pipeline over many ranges begins one for nearly each command.
  std::vector<std::unique_ptr<Item>> spare_items_;
  uint64_t streams_ended_ = 0;  // While it stays the same, so do the iterators.
  CommandWriter writer_{relay_};
  ForwardingMetrics metrics_;
  ConnectionOrder connections_;
  WriteFences fences_;
  boost::unordered_flat_map<uint64_t, Request> requests_;
  std::map<NodeId, Instant> large_heard_;  // when a node has last answered a large command: it works on the others
  uint64_t next_request_ = 1;
  uint64_t floor_ = 1;  // no write with a lower request is without an answer
  // Of all streams: other nodes remember what they refused of one that has ended, and another may follow it.
  uint64_t last_epoch_ = 0;
  size_t waiting_ = 0;  // items of streams that are not sent
};

}  // namespace cairn::server
