// All that one event loop owns: a log stream, tablets, replicas, client sessions, and their traffic with other nodes.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "server/cluster/convergent/convergent.h"
#include "server/cluster/forward/relay.h"
#include "server/cluster/ranges/log_purge.h"
#include "server/cluster/ranges/range_orders.h"
#include "server/cluster/ranges/ranges.h"
#include "server/cluster/ranges/repairs.h"
#include "server/cluster/ranges/reshapes.h"
#include "server/cluster/ranges/snapshots.h"
#include "server/cluster/router/command_router.h"
#include "server/cluster/router/messaging.h"
#include "server/cluster/router/shared_rows.h"
#include "server/cluster/shard/disk_watch.h"
#include "server/cluster/shard/shard_host.h"
#include "server/cluster/state/node_state.h"
#include "server/cluster/state/shard_metrics.h"
#include "server/cluster/state/shard_paths.h"
#include "storage/tablet/write_pacer.h"

namespace cairn::server {

// It receives the events of its data transport. Thread safety: on its loop.
class Shard final : public TransportEvents, private ReplicaHost, private SnapshotHost, private ConvergentHost {
 public:
  // `host` and `node` outlive the shard.
  Shard(size_t number, ShardEnvironment env, ShardHost& host, const NodeState& node);
  ~Shard() override;

  Result<void> create_folders();
  Result<void> open();  // recovers the log, the tablets and the replicas
  // Proposes, sends, syncs and answers what the turn has brought. The loop calls it after each batch of events.
  void end_turn();
  void tick(Instant now);
  void stop();  // answers every command that waits; nothing runs afterwards

  // The node calls these after it has changed its state.
  void options_changed();
  void directory_changed();
  void liveness_changed(NodeId peer, bool met);  // `met`: the peer was out of reach, or it has restarted
  void peer_lost(NodeId peer);

  const Loop& loop() const override { return loop_; }
  size_t number() const { return number_; }
  // The commands of this shard's connections go here.
  CommandRouter& router() { return router_; }
  const CommandRouter& router() const { return router_; }
  Ranges& ranges() { return ranges_; }
  const Ranges& ranges() const { return ranges_; }
  Convergent& convergent() { return convergent_; }
  Repairs& repairs() { return repairs_; }
  Snapshots& snapshots() { return snapshots_; }
  storage::SharedLog& log() override { return *log_; }
  storage::TabletStore& store() override { return *store_; }
  const ShardMetrics& counters() const { return metrics_; }

  uint64_t status_changes() const { return status_changes_; }  // and events of its replicas
  bool has_room() const override;
  bool log_moves() const;  // false: records have waited for the disk for seconds
  bool log_rests() const;  // nothing was written for some seconds
  DiskPace disk_pace() const { return disk_watch_.pace(); }
  void watch_log_from_now() { durable_moved_ = now(); }
  double write_delay() const;  // nanoseconds a byte, so that the flushes keep up
  bool owes_peers() const;     // answers to their commands

  // `done` gets the reply of the leader of group 0; after a grant, once the directory here shows it.
  void request_of_group0(const Request& request, ReplyDone done) { shared_rows_.request(request, std::move(done)); }
  // `done` runs when they have what group 0 has committed so far, or have been silent for a second.
  void when_all_nodes_know(const std::function<void()>& done) {
    shared_rows_.spread([done](std::string_view) { done(); });
  }
  void hand_over(Replica& replica, NodeId to);  // its leadership
  void send_data(NodeId to, std::string frame, bool large) override;
  // The task runs in a later turn, unless the shard stops first.
  void run_later(Task task);
  void run_after(Duration delay, Task task) override;

 private:
  // TransportEvents (shard_frames.cc)
  void on_frame(const PeerIdentity& from, Channel channel, SharedBytes frame) override;
  void on_disconnected(NodeId peer, Channel channel, bool refused) override;
  void on_unsent(NodeId peer, Channel channel) override;
  void on_call(std::string request, Transport::CallDone done) override;
  void on_consensus(const PeerIdentity& from, const SharedBytes& frame);
  void on_relay(const PeerIdentity& from, const SharedBytes& frame);

  // ReplicaHost
  Instant now() const override { return env_.clock->now(); }
  bool has_memory() const override;
  uint64_t wall_ms() const override { return node_.time.time_ms(env_.clock->wall_ms(), now()); }
  uint64_t random() override { return env_.random->next(); }
  void touch(Replica& replica) override;
  void await_log(Replica& replica) override { awaiting_log_.push_back(&replica); }
  uint32_t level() const override { return router_.level(); }
  std::shared_ptr<const Audience> audience() const override { return messaging_.shared_audience(); }
  void send_notices(RangeId range, NodeId client_node, Notices notices) override {
    messaging_.send(range, client_node, std::move(notices));
  }
  bool takes_messages() const override { return !messaging_.congested(); }
  void send(NodeId to, RangeId range, ReplicaId from, ReplicaId to_replica, const consensus::Message& message) override;
  void deliver(const ReplyTarget& target, std::string_view reply) override { router_.deliver(target, reply); }
  void redispatch(const CommandCall& call, RangeId range) override { router_.redispatch(call, range); }
  void status_changed(Replica& replica) override;
  const consensus::LivenessView& liveness() const override { return node_; }
  void split(Replica& replica, const sharding::RangeDescriptor& order, const storage::AppliedPosition& at) override {
    reshapes_.split(replica, order, at);
  }
  void request(std::string_view encoded, const ReplyTarget& target) override { host_.request(encoded, target); }
  bool has_memory_for_large() const override;
  bool admits_writes(Replica& replica) override;
  void wrote(Replica& replica, size_t bytes) override;
  void need_snapshot(Replica& replica, const consensus::NeedSnapshot& need) override;
  void applied(Replica& /*system*/, std::string_view operations) override { host_.system_applied(operations); }
  void event(Replica& replica, const consensus::Event& event) override;
  void replica_failed(Replica& replica, const Error& error) override;
  ReplicaMetrics& metrics() override { return metrics_.replica; }
  RowSteps& row_steps() override { return convergent_.row_steps(); }

  // ConvergentHost (shard_convergent.cc)
  bool is_congested(NodeId peer) const override;
  bool has_room_on(NodeId node) const override;
  void renew(RangeId range) override;
  void pass_on(CommandCall call, RangeId range, std::function<void(std::string_view)> done) override;
  void release_replicas() override { ranges_.shapes_changed(); }

  // SnapshotHost
  Replica* find_replica(RangeId range) override { return ranges_.find(range); }
  void send_bulk(NodeId to, std::string frame) override;
  void when_log_durable(Task task) override;
  uint64_t new_snapshot_id() override { return host_.new_snapshot_id(); }
  bool resumes_snapshots() const override { return level() >= kOrdersLevel; }
  const std::string& snapshots_dir() const override { return paths_.snapshots; }
  void snapshot_installed(Replica& replica) override;

  void note(LogLevel level, std::string_view text) const override { env_.log(level, text); }
  Task unless_stopped(Task task);
  void on_log_durable(LogPosition position);
  void arm_deadline_timer();
  void follow_keyspace();
  void follow_keyspace(Replica& replica);
  void follow_durability(Replica& replica);
  void forget(Replica& replica);  // it is about to be destroyed
  void resume_writes();
  double follower_write_delay(const Replica& replica) const;
  void expire_keys();

  // The parts of a shard.
  friend class CommandRouter;
  friend class Messaging;
  friend class Ranges;
  friend class Relay;
  friend class Repairs;
  friend class Reshapes;
  friend class RangeOrders;
  friend class SharedRows;

  const size_t number_;
  const ShardEnvironment env_;
  ShardHost& host_;
  const NodeState& node_;
  Loop loop_{env_, node_.time};
  const ShardPaths paths_;
  bool stopped_ = false;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
  ShardMetrics metrics_;
  Repairs repairs_{*this, node_};
  Relay relay_{*this, node_};
  Messaging messaging_{*this, node_};
  SharedRows shared_rows_{*this, node_};
  DiskWatch disk_watch_{*env_.writer, *env_.clock};
  std::unique_ptr<storage::SharedLog> log_;
  std::unique_ptr<storage::TabletStore> store_;
  Snapshots snapshots_{*this, env_, node_.options};
  Convergent convergent_{*this, node_};
  Ranges ranges_{*this, node_};
  Reshapes reshapes_{*this, node_};
  RangeOrders orders_{*this, node_};
  uint64_t status_changes_ = 0;
  std::map<KeyspaceId, KeyspaceRecord> keyspaces_;  // as directory_changed() has seen them last
  LogPurge purge_{*this};

  std::vector<RangeId> touched_;
  std::set<RangeId> gathering_;  // their effects are proposed when the running log write is done
  bool ending_turn_ = false;
  bool transport_dirty_ = false;
  std::vector<Replica*> awaiting_log_;
  std::multimap<LogPosition, Task> after_durable_;
  LogPosition seen_durable_;
  Instant durable_moved_ = 0;

  std::set<std::pair<Instant, RangeId>> deadlines_;
  std::map<RangeId, Instant> deadline_of_;
  TimerId deadline_timer_ = 0;
  Instant deadline_armed_ = kNever;

  storage::WritePacer pacer_{kMillisecond};
  bool memory_stalled_ = false;  // writes wait for memory
  bool pacing_ = false;          // a timer will call resume_writes()
  bool expiring_ = false;        // a timer will call expire_keys()
  RangeId expired_last_;         // the next pass begins behind it
  RangeId resumed_first_;        // likewise
  CommandRouter router_{*this, node_};
};

}  // namespace cairn::server
