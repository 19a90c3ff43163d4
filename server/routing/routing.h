// Owns the parts of server/routing, and passes each event of the data plane on to those that need it.
#pragma once

#include "server/cluster/wire/peer_loss.h"
#include "server/routing/range_router.h"

namespace cairn::server {

// Thread safety: on the range loop.
class Routing : DataPlanePart {
 public:
  Routing(const DataPlanePart& part, Ranges& ranges, ConvergentRanges& convergent, SessionHub& hub,
          RangeRouter::Resume resume)
      : DataPlanePart(part), router_(part, ranges, convergent, relay_, hub, std::move(resume)) {}

  // DataPlane::end_turn() calls the first function once, and then send_round() while any of its components has work.
  void withdraw_closed_clients() { router_.cancel_closed_client_commands(); }
  bool has_round() { return router_.follower_reads().gathering(); }
  void send_round() { router_.follower_reads().ask(); }
  void tick() { router_.tick(); }
  void stop() { router_.fail_commands_for_shutdown(); }  // Answers the commands of clients that still wait.

  void directory_changed() { router_.invalidate_remote_log_positions(); }
  void update_reachability_and_announce(NodeId peer, bool newly_connected);
  void propagate_peer_loss(const PeerLoss& loss);
  void replica_removed(RangeId range) { router_.drop_hint_and_retry_reads(range); }
  bool must_await_peers_before_exit();  // True: a peer waits for an answer, or has not noted yet that this node leaves.

  RangeRouter& router() { return router_; }
  Relay& relay() { return relay_; }

 private:
  Relay relay_{*this};
  RangeRouter router_;
};

}  // namespace cairn::server
