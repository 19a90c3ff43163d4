// Owns the parts of server/ranges: the log, the tablets and the replicas of this node, and the work that keeps them.
// It passes each event of the data plane on to the parts that need it.
#pragma once

#include <map>

#include "server/cluster/state/data_plane_host.h"
#include "server/cluster/state/directory.h"
#include "server/cluster/wire/peer_loss.h"
#include "server/ranges/convergent/convergent_ranges.h"
#include "server/ranges/log_truncation.h"
#include "server/ranges/ranges.h"
#include "server/ranges/replica_repairs.h"
#include "server/ranges/snapshots.h"
#include "server/ranges/splits_and_merges.h"

namespace cairn::storage {
class DurableWriter;
}  // namespace cairn::storage

namespace cairn::server {

class ChangeLogMemory;

// What the parts of a RangeStore need of the folders above them.
class RangeStoreHost : public RangeObserver, public ConvergentHost {
 public:
  virtual void log_durable(LogPosition position) = 0;
  virtual void tablet_flushed() = 0;
  virtual uint64_t accepted_import_id(const Replica& replica) = 0;  // Returns the value for Retention::import.
};

// Thread safety: on the range loop.
class RangeStore : DataPlanePart {
 public:
  RangeStore(const DataPlanePart& part, const DataPlaneEnvironment& env, DataPlaneHost& node_host, RangeStoreHost& host,
             ReplicaHost& replica_host)
      : DataPlanePart(part), env_(env), node_host_(node_host), host_(host), replica_host_(replica_host) {}

  Result<void> open(storage::DurableWriter& writer);  // Recovers the log, the tablets and the replicas.
  void end_turn() { convergent_.flush_outgoing_frames(); }
  void tick(Instant now);
  void stop_all_replicas();  // Ends all leaderships, which hand their waiting commands back.

  void apply_changed_options();
  void apply_keyspace_settings();   // Gives each tablet the strategy, compression and retention of its keyspace.
  void reconcile_with_directory();  // Makes the replicas match the directory. Call apply_keyspace_settings() first.
  void flush_system_range();
  void notify_replicas_of_liveness(NodeId peer, bool newly_connected);
  void on_peer_connection_lost(const PeerLoss& loss);
  bool owes_peers() { return convergent_.has_unanswered_peer_commands(); }

  void apply_settings_to_new_replica(Replica& replica);
  void drop_state_of_removed_replica(RangeId range);
  void on_snapshot_installed(const Replica& replica);
  void destroy_replica_for_rebuild(RangeId range);  // See ConvergentHost::renew().

  NodeStorage& storage() { return storage_; }
  const NodeStorage& storage() const { return storage_; }
  Ranges& ranges() { return ranges_; }
  const Ranges& ranges() const { return ranges_; }
  ConvergentRanges& convergent() { return convergent_; }
  ReplicaRepairs& repairs() { return repairs_; }
  Snapshots& snapshots() { return snapshots_; }
  SplitsAndMerges& splits_and_merges() { return splits_and_merges_; }

 private:
  void apply_strategy_and_compression(Replica& replica);
  void apply_retention_and_windows(Replica& replica);
  void apply_durability(Replica& replica);
  void apply_key_move(Replica& replica);

  const DataPlaneEnvironment& env_;
  DataPlaneHost& node_host_;
  RangeStoreHost& host_;
  ReplicaHost& replica_host_;
  // The members above `ranges_` outlive the replicas, which use them.
  ReplicaRepairs repairs_{*this, storage_, ranges_, snapshots_};
  NodeStorage storage_{*this, env_};
  Snapshots snapshots_{*this, storage_, ranges_, host_, node_host_};
  ConvergentRanges convergent_{*this, host_};
  Ranges ranges_{*this, storage_, replica_host_, host_, convergent_, repairs_, splits_and_merges_};
  SplitsAndMerges splits_and_merges_{*this, storage_, ranges_, replica_host_};
  LogTruncation log_truncation_{ranges_};
  std::weak_ptr<ChangeLogMemory> change_log_memory_;  // The change logs of the replicas own it.
  std::map<KeyspaceId, KeyspaceRecord> keyspaces_;    // The keyspaces as reconcile_with_directory() has last seen them.
};

}  // namespace cairn::server
