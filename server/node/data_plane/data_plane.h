// All that the range loop owns: the log, tablets, replicas, client sessions, and their traffic with other nodes.
#pragma once

#include "server/coordination/coordination.h"
#include "server/node/data_plane/replica_driver.h"
#include "server/node/data_plane/replica_reports.h"
#include "server/node/data_plane/timed_log_writer.h"
#include "server/node/data_plane/write_admission.h"

namespace cairn::server {

// Owns RangeStore, Routing and Coordination, passes them the events of the transport and of the node, and fixes the
// order of their work at the end of each event loop iteration. Thread safety: on the range loop.
class DataPlane final : public TransportEvents, private RangeStoreHost {
 public:
  // The references outlive the data plane.
  DataPlane(DataPlaneEnvironment env, DataPlaneHost& host, const NodeState& node);
  ~DataPlane() override { loop_.stop(); }

  Result<void> open() { return range_store_.open(timed_writer_); }  // Recovers the log, the tablets and the replicas.
  // Proposes, sends, syncs and answers what the last batch of events has brought. The loop calls it after each batch.
  void end_turn();
  void tick(Instant now);
  void stop();  // Answers every command that waits. Nothing runs afterwards.

  // The node calls these after it has changed its state.
  void options_changed() { range_store_.apply_changed_options(); }
  void directory_changed();
  void liveness_changed(NodeId peer,
                        bool newly_connected);  // `newly_connected`: the peer was out of reach, or it has restarted
  void peer_lost(NodeId peer) { notify_peer_loss({peer, PeerLoss::Cause::kUnreachable}); }

  CommandRouter& router() { return coordination_.router(); }  // The commands of this node's connections go here.
  RangeRouter& range_router() { return routing_.router(); }
  Ranges& ranges() { return range_store_.ranges(); }
  ConvergentRanges& convergent() { return range_store_.convergent(); }
  ConsistentCutCoordinator& cuts() { return coordination_.cuts(); }
  ReplicaRepairs& repairs() { return range_store_.repairs(); }
  Snapshots& snapshots() { return range_store_.snapshots(); }
  ClusterUserStore& user_store() { return coordination_.user_store(); }
  SystemRowStore& system_rows() { return coordination_.system_rows(); }
  ReplicaReports& reports() { return reports_; }
  KeyMover& key_mover() { return coordination_.key_mover(); }
  SizeLimits& size_limits() { return coordination_.size_limits(); }
  AdminCommandRunner& admin_commands() { return coordination_.admin_commands(); }
  FrameSender& sender() { return sender_; }
  NodeStorage& storage() { return range_store_.storage(); }
  storage::SharedLog& log() const { return range_store_.storage().log(); }
  storage::TabletStore& store() const { return range_store_.storage().store(); }
  const WriteAdmission& admission() const { return admission_; }
  TransactionCoordinator& transactions() { return coordination_.transactions(); }
  const DataPlaneMetrics& counters() const { return counters_; }

  const auto& replicas() const { return range_store_.ranges().all(); }
  Replica* system_replica() const { return range_store_.ranges().find(kSystemRange); }
  bool leads_system() const;
  bool can_reach_system_leader() const;        // Whether this node leads the system range, or reaches its leader.
  void send_to_all(const std::string& frame);  // Sends the frame to every reachable peer.

  uint64_t status_changes() const { return driver_.status_changes(); }
  DiskPace disk_pace() const { return timed_writer_.pace(); }
  bool owes_peers();  // Whether other nodes still wait for answers or frames from this one.
  void transfer_leadership(Replica& replica, NodeId to);  // Transfers the replica's leadership to that node.

 private:
  // TransportEvents (data_plane_frames.cc)
  void on_frame(const PeerIdentity& from, Channel channel, SharedBytes frame) override;
  void on_disconnected(NodeId peer, Channel channel, bool refused) override;
  void on_unsent(NodeId peer, Channel channel) override;
  void on_call(std::string request, Transport::CallDone done) override;
  void dispatch_frame(const PeerIdentity& from, SharedBytes frame);
  void deliver_consensus_frame(const PeerIdentity& from, const SharedBytes& frame);
  void on_relay_lost(NodeId from, NodeId to);
  void notify_peer_loss(const PeerLoss& loss);

  // RangeStoreHost
  void on_replica_added(Replica& replica) override;
  void on_replica_removed(Replica& replica) override;
  void on_snapshot_installed(Replica& replica) override;
  void ranges_changed(const std::vector<RangeId>& changed) override {
    range_router().invalidate_routes_of_ranges(changed);
  }
  void deliver(const ReplyTarget& target, std::string_view reply) override { range_router().deliver(target, reply); }
  void redispatch(const CommandCall& call, RangeId range) override { range_router().redispatch(call, range); }
  void redispatch_with_callback(CommandCall call, RangeId range, ReplyDone done) override;
  void release_replicas() override { ranges().rebuild_map_and_reconcile_later(); }
  void renew(RangeId range) override { range_store_.destroy_replica_for_rebuild(range); }
  KnownFences& fences() override { return system_rows().import_watch(); }
  uint64_t accepted_import_id(const Replica& replica) override {
    return system_rows().import_watch().accepted_import_id(replica);
  }
  void log_durable(LogPosition position) override { driver_.on_log_durable(position); }
  void tablet_flushed() override { admission_.resume_held_writes(); }

  const DataPlaneEnvironment env_;
  DataPlaneHost& host_;
  const NodeState& node_;
  Loop loop_{env_, node_.time};
  DataPlaneMetrics counters_;
  FrameSender sender_{*env_.data, counters_.frames};
  const DataPlanePart part_{loop_, node_, sender_, counters_};
  // The members above `range_store_` outlive the log and the replicas. Those below it go first, so no destructor of a
  // replica may call them.
  TimedLogWriter timed_writer_{*env_.writer, *env_.clock};
  SessionHub hub_{node_.options.parameters};
  ReplicaDriver driver_{part_, host_, range_store_, routing_, coordination_, admission_};
  RangeStore range_store_{part_, env_, host_, *this, driver_};
  Routing routing_;
  Coordination coordination_{part_, host_, range_store_, routing_, hub_};
  WriteAdmission admission_{part_, storage(), ranges(), size_limits()};
  ReplicaReports reports_{part_, ranges(), routing_.relay(), hub_};
  bool ending_turn_ = false;
};

}  // namespace cairn::server
