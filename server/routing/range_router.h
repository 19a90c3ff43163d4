// Brings a call to its range, and its reply back: for this node's clients, for peers and for the node itself. A call
// runs in the local replica if that leads, may go to FollowerReads if it only reads, and otherwise goes to Forwarding.
#pragma once

#include <functional>
#include <map>
#include <set>

#include "server/call/peers.h"
#include "server/replica/commit/replica_host.h"
#include "server/routing/follower_reads.h"
#include "server/routing/forward/forwarding.h"
#include "server/routing/forwarded_command_server.h"

namespace cairn::server {

class ConvergentRanges;

inline constexpr RangeId kAnyRange{~uint64_t{0}};  // The range of a call that has to find its range by its slot.

class RangeRouter final : DataPlanePart, public ReplicaReplies, private ForwardingHost {
 public:
  // This callback takes up a command of a client that has waited for its range. See ForwardingHost::resume().
  using Resume = std::function<bool(const CommandCall& call, Instant deadline)>;
  RangeRouter(const DataPlanePart& part, Ranges& ranges, ConvergentRanges& convergent, Relay& relay, SessionHub& hub,
              Resume resume);

  // These two take the commands of this node's clients that CommandRouter has admitted, as CommandSink::execute() does.
  bool route_client_command(const CommandCall& call, RespWriter& reply);
  bool route_convergent_command(const CommandCall& call, RespWriter& reply);  // Requires: the call has a range.
  // Returns why an eventually consistent keyspace refuses the command, or nothing. It may choose the consistency of the
  // call.
  std::string convergent_admission_error(CommandCall& call);
  // Runs the call here or forwards it, after the earlier calls with the same `stream`. Its reply goes to deliver().
  void run_locally_or_forward(uint64_t stream, RangeId range, const CommandCall& call, Instant deadline = kNever);
  // The call of a peer runs here, or is refused. `replica` is the local one of the range, or null.
  void run_or_refuse_forwarded(RangeId range, Replica* replica, const CommandCall& call, bool behind_refusal);
  // Sends the call to the leader of the range. `done` gets the reply once, and inside this call only if this node
  // leads.
  void ask(CommandCall call, RangeId range, ReplyDone done, Instant deadline = kNever);
  // Asks the leader of the range that has the call's slot or key. `done` gets its reply once.
  void ask(const CommandCall& call, ReplyDone done) { ask(call, range_at(call).value_or(kAnyRange), std::move(done)); }
  void send_command_to_leader(const CommandSpec& spec, RangeId range, ReplyDone done, std::string_view argument = {});
  // ReplicaReplies, with deliver() below
  void redispatch(const CommandCall& call, RangeId range) override;
  void resolve_in_doubt_write(const CommandCall& call, RangeId range, const InDoubtWrite& doubt,
                              std::string reply) override;
  void hold_behind(const ReplyTarget& script, RangeId range) override;
  void run_on_node(const CommandCall& call, Replica& leader) override { run_on_node_(call, leader); }
  void send_queued_keepalive(const ReplyTarget& target) override { peer_commands_.send_queued_keepalive(target); }

  // Coordination sets what run_on_node() does, and who else learns of the clients that have closed their connections.
  using NodeCommand = std::function<void(const CommandCall& call, Replica& leader)>;
  void set_node_handlers(NodeCommand run, std::function<void(const ClosedClients&)> withdraw) {
    run_on_node_ = std::move(run);
    withdraw_on_node_ = std::move(withdraw);
  }
  // The node to which the next call for the range would go: this one if it leads, or 0 if no leader is known.
  NodeId expected_leader(RangeId range);

  std::optional<KnownLog> known_log(RangeId range) override;
  void learn_log(const KnownLogFrame& log) { known_logs_[log.range] = {log.term, log.commit}; }

  bool try_return_to_session(const OwnedCommand& command, bool has_moved) override;

  ReplyAddress register_reply_callback(ReplyDone done);
  bool awaited(const ReplyAddress& address) const;  // False: the address names a connection that is gone.
  void deliver(const ReplyTarget& target, std::string_view reply) override;
  // Notes that a client has closed its connection. The commands of all such clients leave the replicas together, at the
  // end of this iteration of the event loop.
  void withdraw(NodeId node, uint64_t session, bool gone) { withdrawn_[{node, session}] |= gone; }
  void cancel_closed_client_commands();
  void cancel_commands_of_session(uint64_t session);

  // None: this node does not know the range yet, or its keyspace is deleted. For `key` see ordering_key().
  std::optional<RangeId> find_range_for_key(KeyPlace place, std::string_view key) const;
  std::optional<RangeId> range_at(const CommandCall& call) const {
    return find_range_for_key(call.place, ordering_key(call));
  }
  bool has_complete_range_map(KeyspaceId keyspace = {}) const;
  bool is_keyspace_deleted(KeyspaceId keyspace) const;
  // The reply to a command for a deleted keyspace. If that was converted, the client may try again.
  std::string_view deleted_keyspace_error(KeyspaceId keyspace) const;
  // Whether it is a hash keyspace in which one range has all slots.
  bool is_single_range_keyspace(KeyspaceId keyspace) const;
  // The last leader of the range that this node has heard of, or 0.
  NodeId last_leader(RangeId range) const {
    const auto hint = leader_hints_.find(range);
    return hint != leader_hints_.end() ? hint->second : NodeId{};
  }

  void record_leader_and_retry_forwards(const Replica& replica);
  void invalidate_routes_of_ranges(const std::vector<RangeId>& changed);
  void drop_hint_and_retry_reads(RangeId range);
  void cancel_work_with_lost_peer(NodeId peer);
  // Marks the known term and commit index as outdated for each range without a local replica, so that they are learned
  // anew before the next write. A replica that has just started cannot tell the outcome of earlier writes.
  void invalidate_remote_log_positions();
  void tick();
  void fail_commands_for_shutdown();  // At shutdown, this answers the waiting commands of clients with an error.
  void fail_pending_callbacks();      // At shutdown, this fails the calls that the node itself has made.

  Forwarding& forwarding() { return forwarding_; }
  FollowerReads& follower_reads() { return follower_reads_; }
  ForwardedCommandServer& peer_commands() { return peer_commands_; }

 private:
  MemoryBudget& memory_budget() const override;
  // ForwardingHost
  Destination destination(const OwnedCommand& command, RangeId range) override;
  bool reads_beside(uint64_t session, RangeId range) const override { return follower_reads_.busy(session, range); }
  bool is_behind(const OwnedCommand& command) const override;
  bool counts_as_led(RangeId range) const override;
  std::optional<ForwardFrame::Witness> witness_for(const CommandSpec& spec, RangeId range) const override;
  bool leads(RangeId range) override;
  bool execute_here(RangeId range, const CommandCall& call, std::string& reply) override;
  NodeId leader_of(RangeId range) override;
  void learn_leader(RangeId range, NodeId refuser, NodeId leader) override;
  void inquire(InDoubtQuery inquiry) override;
  bool resume(const CommandCall& call, Instant deadline) override { return resume_(call, deadline); }

  // Whether the local replica, which may be null, can run the call: it has the keys, and leads or coordinates the
  // range.
  bool can_run_locally(const Replica* replica, const CommandCall& call);
  // Runs the call on the local replica, and returns false if the reply comes later. A waiting call of a client that has
  // closed its connection is withdrawn.
  bool run_on_replica(Replica& replica, const CommandCall& call, RespWriter& reply);
  bool run_locally_or_forward(uint64_t stream, RangeId range, const CommandCall& call, RespWriter& reply,
                              Instant deadline = kNever);
  void refuse_with_leader_hint(const ReplyTarget& target, RangeId range, NodeId leader);
  // Returns the node that most likely leads the range or knows its leader, apart from those in `refusers`, or 0.
  // `replica` is the local one, or null.
  NodeId next_node_to_ask(RangeId range, const Replica* replica, const std::set<NodeId>* refusers) const;

  Ranges& ranges_;
  ConvergentRanges& convergent_;
  Relay& relay_;
  SessionHub& hub_;
  const Resume resume_;
  NodeCommand run_on_node_;
  std::function<void(const ClosedClients&)> withdraw_on_node_;
  Forwarding forwarding_;
  InDoubtResolver in_doubt_resolver_;
  FollowerReads follower_reads_{*this, *this, ranges_, hub_};
  ForwardedCommandServer peer_commands_{*this, *this, ranges_, relay_};
  std::map<RangeId, NodeId> leader_hints_;
  // The nodes that have refused commands for a range, and that nobody has named as its leader since.
  std::map<RangeId, std::set<NodeId>> refusers_;
  std::map<RangeId, KnownLog> known_logs_;
  std::string spare_reply_;
  ClosedClients withdrawn_;
  // The deadline of the calls that a stalled replica is handing back. Otherwise kNever.
  Instant redispatch_by_ = kNever;
  std::map<uint64_t, ReplyDone> callbacks_;
  uint64_t next_callback_ = 1;
};

// Whether the command needs all keys of its keyspace in one range, while the keyspace does not have a single range.
inline bool has_split(const RangeRouter& router, KeyPlace place) {
  return place.needs_all_keys && !router.is_single_range_keyspace(place.keyspace);
}

// Whether a command for a deleted keyspace goes back to its session. As after a split, that runs it again as a
// transaction, which finds the keyspace's successor. `level` is that of the cluster.
bool follows_conversion(const RangeRouter& router, uint32_t level, const CommandSpec& spec, KeyPlace place,
                        const ReplyTarget& target);

// Returns the id of the queue in which a call keeps its order. A client's calls share one queue. Each call of the node
// itself has its own, so none waits for another.
inline uint64_t stream_of(const ReplyAddress& address) {
  return address.kind == ReplyAddress::Kind::kCallback ? kStreamOfCallback | address.id : address.id;
}

}  // namespace cairn::server
