// All that the range loop owns: the log, tablets, replicas, client sessions, and their traffic with other nodes.
#pragma once

#include <map>

#include "server/coordination/clients/admin_command_runner.h"
#include "server/coordination/clients/command_router.h"
#include "server/coordination/cut/consistent_cut_coordinator.h"
#include "server/coordination/cut/rdb_exports.h"
#include "server/coordination/indexes/index_build_monitor.h"
#include "server/coordination/indexes/index_maintenance.h"
#include "server/coordination/shared/cluster_user_store.h"
#include "server/coordination/shared/system_row_store.h"
#include "server/coordination/transactions/transaction_coordinator.h"
#include "server/node/data_plane/replica_driver.h"
#include "server/node/data_plane/replica_reports.h"
#include "server/node/data_plane/timed_log_writer.h"
#include "server/ranges/convergent/convergent_ranges.h"
#include "server/ranges/log_truncation.h"
#include "server/ranges/replica_repairs.h"
#include "server/ranges/snapshots.h"
#include "server/ranges/splits_and_merges.h"

namespace cairn::server {

// It joins its parts, and hands them the events of its data transport and of its node. Thread safety: on its loop.
class DataPlane final : public TransportEvents, private RangeObserver, private ConvergentHost {
 public:
  // The references outlive the data plane.
  DataPlane(DataPlaneEnvironment env, DataPlaneHost& host, const NodeState& node);
  ~DataPlane() override { loop_.stop(); }

  Result<void> open();  // Recovers the log, the tablets and the replicas.
  // Proposes, sends, syncs and answers what the last batch of events has brought. The loop calls it after each batch.
  void end_turn();
  void tick(Instant now);
  void stop();  // Answers every command that waits. Nothing runs afterwards.

  // The node calls these after it has changed its state.
  void options_changed();
  void directory_changed();
  void liveness_changed(NodeId peer, bool met);  // `met`: the peer was out of reach, or it has restarted
  void peer_lost(NodeId peer);

  CommandRouter& router() { return router_; }  // The commands of this node's connections go here.
  RangeRouter& range_router() { return range_router_; }
  Ranges& ranges() { return ranges_; }
  ConvergentRanges& convergent() { return convergent_; }
  ConsistentCutCoordinator& cuts() { return cuts_; }
  ReplicaRepairs& repairs() { return repairs_; }
  Snapshots& snapshots() { return snapshots_; }
  const ClusterUserStore& user_store() const { return user_store_; }
  SystemRowStore& system_rows() { return system_rows_; }
  ReplicaReports& reports() { return reports_; }
  SizeLimits& size_limits() { return driver_.size_limits(); }
  AdminCommandRunner& admin_commands() { return admin_commands_; }
  FrameSender& sender() { return sender_; }
  NodeStorage& storage() { return storage_; }
  storage::SharedLog& log() const { return storage_.log(); }
  storage::TabletStore& store() const { return storage_.store(); }
  const WriteAdmission& admission() const { return admission_; }
  TransactionCoordinator& transactions() { return transactions_; }
  const DataPlaneMetrics& counters() const { return counters_; }

  const auto& replicas() const { return ranges_.all(); }
  Replica* system_replica() const { return ranges_.find(kSystemRange); }
  bool leads_system() const;
  bool hears_system_leader() const;            // Whether this node leads the system range, or reaches its leader.
  void send_to_all(const std::string& frame);  // Sends the frame to every reachable peer.

  uint64_t status_changes() const { return driver_.status_changes(); }
  DiskPace disk_pace() const { return timed_writer_.pace(); }
  bool owes_peers();                            // Whether other nodes still wait for answers or frames from this one.
  void hand_over(Replica& replica, NodeId to);  // Transfers the replica's leadership to that node.

 private:
  // TransportEvents (data_plane_frames.cc)
  void on_frame(const PeerIdentity& from, Channel channel, SharedBytes frame) override;
  void on_disconnected(NodeId peer, Channel channel, bool refused) override;
  void on_unsent(NodeId peer, Channel channel) override;
  void on_call(std::string request, Transport::CallDone done) override;
  void on_consensus(const PeerIdentity& from, const SharedBytes& frame);
  // Handles a frame about forwarded commands or Pub/Sub messages. It may have come through a relay.
  void on_command_frame(const PeerIdentity& from, const SharedBytes& frame);

  // RangeObserver
  void replica_added(Replica& replica) override;
  void replica_removed(Replica& replica) override;
  void snapshot_installed(Replica& replica) override;
  void ranges_changed(const std::vector<RangeId>& changed) override { range_router_.ranges_changed(changed); }

  // ConvergentHost
  void deliver(const ReplyTarget& target, std::string_view reply) override { range_router_.deliver(target, reply); }
  void redispatch(const CommandCall& call, RangeId range) override { range_router_.redispatch(call, range); }
  void pass_on(CommandCall call, RangeId range, ReplyDone done) override;
  void release_replicas() override { ranges_.shapes_changed(); }
  void renew(RangeId range) override;
  uint64_t import_of(KeyspaceId keyspace) override;

  // data_plane_open.cc
  void follow_slot_map();
  void follow_keyspaces();
  void follow_keyspace(Replica& replica);
  void follow_times(Replica& replica);
  void follow_durability(Replica& replica);

  const DataPlaneEnvironment env_;
  DataPlaneHost& host_;
  const NodeState& node_;
  Loop loop_{env_, node_.time};
  DataPlaneMetrics counters_;
  FrameSender sender_{*env_.data, counters_.frames};
  const DataPlanePart part_{loop_, node_, sender_, counters_};
  // The order of the members matters: those above `ranges_` outlive the replicas, which use them.
  ReplicaRepairs repairs_{part_, storage_, ranges_, snapshots_};
  Relay relay_{part_};
  ClusterPubSub pub_sub_{part_, ranges_, relay_, range_router_, system_rows_, hub_};
  SystemRowStore system_rows_{part_, ranges_, range_router_, pub_sub_, hub_};
  TimedLogWriter timed_writer_{*env_.writer, *env_.clock};
  NodeStorage storage_;
  CutImages cut_images_{part_, ranges_, convergent_};
  WriteAdmission admission_{part_, storage_, ranges_};
  ReplicaDriver driver_{
      part_,       host_,      storage_,           ranges_,  admission_,         range_router_, pub_sub_,
      convergent_, snapshots_, splits_and_merges_, repairs_, index_maintenance_, cut_images_,   system_rows_};
  Snapshots snapshots_{part_, storage_, ranges_, *this, host_};
  ConvergentRanges convergent_{part_, *this};
  Ranges ranges_{part_, storage_, driver_, *this, convergent_, repairs_, splits_and_merges_};
  SplitsAndMerges splits_and_merges_{part_, storage_, ranges_, driver_};
  LogTruncation log_truncation_{ranges_};
  SessionHub hub_{node_.options.parameters};
  ClusterUserStore user_store_{part_, system_rows_,
                               hub_};  // The constructor registers it with `system_rows_` and `hub_`.
  RangeRouter range_router_;
  TransactionCoordinator transactions_{part_, ranges_, range_router_, hub_, pub_sub_.shared_audience()};
  IndexMaintenance index_maintenance_{part_, ranges_, range_router_, system_rows_, transactions_};
  IndexBuildMonitor index_builds_{part_, ranges_, range_router_, system_rows_};
  ConsistentCutCoordinator cuts_{part_, ranges_, range_router_, cut_images_};
  RdbExports exports_{part_, cuts_, hub_};  // The constructor registers it with `hub_`.
  CommandRouter router_{part_, host_, ranges_, range_router_, system_rows_, transactions_, hub_};
  ReplicaReports reports_{part_, ranges_, relay_, hub_};
  AdminCommandRunner admin_commands_{loop_, router_};
  std::map<KeyspaceId, KeyspaceRecord> keyspaces_;  // The keyspaces as directory_changed() has last seen them.
  bool ending_turn_ = false;
};

}  // namespace cairn::server
