// Where commands run, and the way back of their replies: those of this node's clients, of other nodes, and its own.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/call/command_sink.h"
#include "server/cluster/forward/blocked_clients.h"
#include "server/cluster/forward/copy_waits.h"
#include "server/cluster/forward/follower_reads.h"
#include "server/cluster/forward/forwarding.h"
#include "server/cluster/forward/keyspace_walk.h"
#include "server/cluster/forward/long_replies.h"
#include "server/cluster/wire/transport.h"
#include "server/replica/commit/replica_host.h"
#include "server/session/hub.h"
#include "server/session/parts/large_commands.h"

namespace cairn::storage {
class Tablet;
}  // namespace cairn::storage

namespace cairn::server {

class Shard;
struct NodeState;
class Replica;
class Session;
struct RangeStatus;
struct Request;

// Thread safety: on the range loop.
class CommandRouter final : public CommandSink,
                            private ForwardingHost,
                            private FollowerReadsHost,
                            private KeyspaceWalkHost,
                            private WaitingHost {
 public:
  CommandRouter(Shard& shard, const NodeState& node);

  // Connections of this node. The session outlives its registration.
  void add_session(Session& session) { hub_.add(session); }
  void remove_session(uint64_t id);
  uint64_t new_session_id();

  // ---- for the node's parts ----
  void begin_life(Incarnation incarnation) { forwarding_.begin_life(incarnation); }  // before the first command
  void tick(Instant now);
  // Clients have closed their connections: their commands leave the replicas at the end of the turn.
  void withdraw_closed();
  FollowerReads& follower_reads() { return follower_reads_; }
  const FollowerReads& follower_reads() const { return follower_reads_; }
  const Forwarding& forwarding() const { return forwarding_; }
  void set_wait_for_leader(Duration wait) { forwarding_.set_wait_for_leader(wait); }
  void fail_all();        // shutdown: clients
  void fail_own_calls();  // and what the node itself has asked

  // What replicas give back.
  void deliver(const ReplyTarget& target, std::string_view reply) override;
  void redispatch(const CommandCall& call, RangeId range);
  void leader_changed(const Replica& replica);
  void ranges_changed(const std::vector<RangeId>& changed);  // sorted: those that have lost slots
  void replica_removed(RangeId range);

  // Who led each range when this node last heard of it.
  const std::map<RangeId, NodeId>& leaders() const { return leader_hints_; }

  // Frames that belong to commands and their answers.
  void on_frame(const PeerIdentity& from, const SharedBytes& frame);
  bool understands(NodeId node, uint64_t feature) const;  // one of UnderstandsFrame
  bool owes_answers() const { return !deferred_forwards_.empty() || !long_replies_.empty(); }
  void on_unsent(NodeId peer, Channel channel);
  void on_disconnected(NodeId peer, Channel channel);
  void peer_lost(NodeId peer);
  void relay_lost(NodeId peer, NodeId hop) { forwarding_.relay_lost(peer, hop); }

  // Commands of the node's own. `done` gets the reply of whoever leads the range, once: never inside this call unless
  // that is here.
  void ask_leader(const CommandSpec& spec, RangeId range, std::function<void(std::string_view)> done,
                  std::string_view argument = {});
  void ask(CommandCall call, RangeId range, std::function<void(std::string_view)> done) override;
  // A command of CommandPlace::kWalk whose arguments are right. `done` gets its reply in a later turn.
  void walk(KeyPlace place, Argv argv, KeyspaceWalk::Done done);
  // For a ReplyTarget of Kind::kCallback.
  uint64_t add_callback(std::function<void(std::string_view)> done);
  // Status of a range as its leader confirms it; nullopt: no leader answered.
  void confirmed_status(RangeId range, std::function<void(std::optional<RangeStatus>)> done);

  // CommandSink
  void expect(KeyspaceId keyspace, Argv keys, std::span<const uint16_t> slots) override;
  bool execute(const CommandSpec& spec, Argv argv, KeyPlace place, ReplySlot where, int proto,
               RespWriter& reply) override;
  void execute_everywhere(const CommandSpec& spec, Argv argv, KeyPlace place, ReplySlot where, int proto) override;
  bool scan_at_once(Argv argv, KeyPlace place, uint64_t session, RespWriter& reply) override;
  void client_closed(uint64_t session) override;
  bool unblock(uint64_t session, Unblock reason) override;
  int64_t certain_followers(const WrittenSlots& written) const override;
  bool await_copies(const CopyRequest& request, const WrittenSlots& written, ReplySlot where) override;
  bool whole() const override;
  uint32_t level() const override;
  RedirectMode redirect_mode() const override;
  bool advertised_here(KeyPlace place, std::string* moved_to) const override;
  bool has_replica(KeyPlace place) const override;
  Topology topology() const override;
  void decommission(NodeId node, Done done) override;
  void lead_one_more(Done done) override;
  bool reserve_room(uint64_t session, size_t bytes) override { return large_commands_.reserve(session, bytes, now()); }
  void release_room(uint64_t session) override { large_commands_.release(session); }
  bool crowded() const override;
  bool leads_here(KeyPlace place) const override;
  Instant now() const override;
  uint64_t wall_us() const override;
  InfoSections info_sections() const override;
  SessionHub& hub() override { return hub_; }
  const SessionHub& hub() const { return hub_; }
  std::string_view requirepass() const override;

 private:
  // ForwardingHost
  Destination destination(const OwnedCommand& command, RangeId range) override;
  bool reads_beside(uint64_t session, RangeId range) const override { return follower_reads_.busy(session, range); }
  bool leads(RangeId range) override;
  bool execute_here(RangeId range, const CommandCall& call, std::string& reply) override;
  NodeId leader_of(RangeId range) override;
  void learn_leader(RangeId range, NodeId leader) override;
  NodeId hop_to(NodeId to) override;
  void send_forward(const ForwardWay& way, std::string frame) override;
  void send_withdraw(const ForwardWay& way, uint64_t session, bool gone) override;
  bool route(const CommandCall& call, Instant deadline) override;
  void pump_later(Duration delay) override;

  // FollowerReadsHost
  uint64_t random() override;
  Replica* find_replica(RangeId range) override;
  uint64_t wall_ms() const override;
  bool may_read_here(uint64_t session, Execution execution) const override;
  void ask_read_index(RangeId range, std::function<void(std::string_view)> done) override;
  bool forwarding_busy(uint64_t session, RangeId range) const override { return forwarding_.busy(session, range); }
  void forward(const CommandCall& call, RangeId range, Instant since) override;

  // KeyspaceWalkHost
  void ask_range(Argv argv, KeyPlace place, Consistency level, std::function<void(std::string_view)> done) override;
  void run_later(Task task) override;
  bool wanted(uint64_t walk) const override { return walk == 0 || hub_.sessions().contains(walk); }

  // WaitingHost
  void run_after(Duration delay, Task task) override;
  RangeId range_at(KeyPlace place, std::string_view key) const override;
  RangeId range_at(const CommandCall& call) const { return range_at(call.place, ordering_key(call)); }
  std::pair<LogIndex, Term> last_applied(RangeId range) override;

  static constexpr uint64_t kSystemSessions = uint64_t{1} << 63;  // stream ids of the node's own commands

  // command_router.cc
  // False: the reply comes later. A client that has closed its connection does not wait for memory.
  bool run_here(Replica& replica, const CommandCall& call, RespWriter& reply);
  // Takes effect at the end of the turn, for all replicas and all clients at once.
  void withdraw(NodeId node, uint64_t session, bool gone);
  void end_stalls();
  // It leads, or is the origin, and has the keys.
  bool takes(const Replica& replica, const CommandCall& call);
  bool execute_convergent(CommandCall call, RespWriter& reply);
  bool is_convergent(RangeId range) const;
  // Runs a command of connection `session` for one range: here, or by forwarding.
  bool dispatch(uint64_t session, RangeId range, const CommandCall& call, RespWriter& reply, Instant deadline = kNever);
  bool ranges_known(KeyspaceId keyspace = {}) const;
  bool deleted(KeyspaceId keyspace) const;
  void run_everywhere(const CommandCall& call, Instant deadline);
  struct Everywhere;
  void ask_all_ranges(const std::shared_ptr<Everywhere>& all);
  void range_answered(const std::shared_ptr<Everywhere>& all, std::string_view reply);
  void request(const Request& request, Done done);
  void run_walk(const CommandCall& call, uint64_t id, KeyspaceWalk::Done done);
  // What SCAN, KEYS, RANDOMKEY and DBSIZE go through: everything, or what is advertised here, for clients that put
  // together what all nodes say.
  bool asks_for_share(const CommandCall& call) const;
  KeyspaceWalk::Slots advertised_slots() const;
  void tell_cluster_client(std::string_view host, std::string_view library);
  void room_granted(uint64_t session, size_t bytes);

  // command_router_blocking.cc
  bool answers_early(const WrittenSlots& written) const;
  bool block(const CommandCall& call, RangeId range);  // false: it is no command that waits

  // command_router_peers.cc
  void on_forward(const PeerIdentity& from, const SharedBytes& frame);
  void run_forward(const PeerIdentity& from, const SharedBytes& frame);
  void run_deferred_forwards();
  void refuse(const ReplyTarget& target, RangeId range, NodeId leader);
  void on_withdraw(const PeerIdentity& from, const SharedBytes& frame);
  void forget_told(NodeId hop, Channel channel);
  void send_reply(NodeId to, std::string frame);
  void reply_to_peer(const ReplyTarget& target, std::string_view reply);
  void send_long_replies();

  Shard& shard_;
  const NodeState& node_;
  Forwarding forwarding_;
  FollowerReads follower_reads_;
  BlockedClients blocked_{*this};
  CopyWaits copy_waits_{*this};
  RefusedStreams refused_;
  std::map<RangeId, NodeId> leader_hints_;
  Instant pump_at_ = kNever;
  std::map<NodeId, std::deque<std::pair<PeerIdentity, SharedBytes>>> deferred_forwards_;  // their replies would pile up
  bool deferred_armed_ = false;
  ClosedClients withdrawn_;
  Instant redispatch_by_ = kNever;  // for what a replica hands on now
  LongReplies long_replies_;
  bool long_replies_armed_ = false;
  std::map<NodeId, std::pair<Incarnation, uint64_t>> understands_;  // UnderstandsFrame::features of peers
  std::set<ForwardWay> told_;                                       // over which our features went ahead

  std::vector<std::pair<const storage::Tablet*, uint64_t>> expected_;  // scratch of expect()
  std::string expected_key_;

  SessionHub hub_;
  LargeCommands large_commands_;
  std::map<uint64_t, std::function<void(std::string_view)>> callbacks_;
  uint64_t next_callback_ = 1;
};

}  // namespace cairn::server
