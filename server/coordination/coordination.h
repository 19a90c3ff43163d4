// Owns the parts of server/coordination, and passes each event of the data plane on to those that need it.
#pragma once

#include "server/cluster/wire/peer_loss.h"
#include "server/coordination/cache/size_limits.h"
#include "server/coordination/clients/admin_command_runner.h"
#include "server/coordination/clients/command_router.h"
#include "server/coordination/clients/import_supervisor.h"
#include "server/coordination/cut/consistent_cut_coordinator.h"
#include "server/coordination/cut/cut_images.h"
#include "server/coordination/cut/rdb_exports.h"
#include "server/coordination/indexes/index_build_monitor.h"
#include "server/coordination/indexes/index_maintenance.h"
#include "server/coordination/moves/key_move_pause.h"
#include "server/coordination/moves/key_mover.h"
#include "server/coordination/shared/cluster_pause.h"
#include "server/coordination/shared/cluster_pub_sub.h"
#include "server/coordination/shared/cluster_user_store.h"
#include "server/coordination/shared/system_row_store.h"
#include "server/coordination/transactions/transaction_coordinator.h"
#include "server/ranges/range_store.h"
#include "server/routing/routing.h"

namespace cairn::server {

// Thread safety: on the range loop.
class Coordination : DataPlanePart {
 public:
  // The constructor registers the parts that sessions use with `hub`.
  Coordination(const DataPlanePart& part, DataPlaneHost& host, RangeStore& store, Routing& routing, SessionHub& hub);

  // At the end of an event loop iteration, the data plane calls resolve_blocking_intents() once, send_round() before
  // and after each pass over the replicas, run_woken_attempts() within the first pass, and end_turn() last.
  void resolve_blocking_intents() { transactions_.end_turn(); }
  void send_round() { pub_sub_.forward_messages_for_ordering(); }
  bool run_woken_attempts() { return router_.blocked_connections().run_attempts_of_next_turn(); }
  void end_turn() { pub_sub_.flush_pending_notices(); }
  void tick(Instant now);
  // Ends transactions and exports. Call it before the replicas stop, so that their rerouted commands start no new ones.
  void stop_transactions_and_exports();
  void stop() { router_.blocked_connections().stop(); }  // Answers the connections that are blocked.

  void on_directory_changed();
  void on_peer_liveness_changed(NodeId peer, bool newly_connected);
  void on_peer_lost(const PeerLoss& loss);
  void replica_changed(Replica& replica) {
    size_limits_.apply_policy_and_size_tracking(replica);
  }  // It is new, or has got a snapshot.
  void replica_removed(RangeId range) { system_rows_.import_watch().forget(range); }

  CommandRouter& router() { return router_; }
  ClusterPubSub& pub_sub() { return pub_sub_; }
  SystemRowStore& system_rows() { return system_rows_; }
  ClusterUserStore& user_store() { return user_store_; }
  SizeLimits& size_limits() { return size_limits_; }
  TransactionCoordinator& transactions() { return transactions_; }
  IndexMaintenance& index_maintenance() { return index_maintenance_; }
  CutImages& cut_images() { return cut_images_; }
  ConsistentCutCoordinator& cuts() { return cuts_; }
  KeyMover& key_mover() { return key_mover_; }
  AdminCommandRunner& admin_commands() { return admin_commands_; }

 private:
  void refresh_owned_slots_for_clients();

  RangeStore& store_;
  RangeRouter& range_router_;
  SessionHub& hub_;
  ClusterPubSub pub_sub_;
  SystemRowStore system_rows_{*this, store_.ranges(), range_router_, pub_sub_, hub_};
  CutImages cut_images_{*this, store_.ranges(), store_.convergent()};
  SizeLimits size_limits_{*this, store_.ranges(), range_router_, system_rows_};
  ClusterUserStore user_store_{*this, system_rows_, hub_};
  ClusterPause cluster_pause_{*this, system_rows_, pub_sub_, hub_};
  TransactionCoordinator transactions_{*this, store_.ranges(), range_router_, hub_, pub_sub_.shared_audience()};
  IndexMaintenance index_maintenance_{*this, store_.ranges(), range_router_, system_rows_, transactions_};
  IndexBuildMonitor index_builds_{*this, store_.ranges(), range_router_, system_rows_};
  ConsistentCutCoordinator cuts_{*this, store_.ranges(), range_router_, cut_images_};
  RdbExports exports_{*this, cuts_, hub_};
  KeyMover key_mover_{*this, store_.ranges(), range_router_, cuts_};
  KeyMovePause key_move_pause_{*this, range_router_, hub_};
  CommandRouter router_;
  AdminCommandRunner admin_commands_{loop_, router_};
  ImportSupervisor imports_{*this, store_.ranges(), system_rows_, cuts_, router_, hub_};
};

}  // namespace cairn::server
