// The keyspaces of a node that have no single leader: `quorum` and `sites` (docs/using/convergent.md). The rest of the
// node knows only this class of the folder.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/cluster/wire/health_report.h"
#include "server/cluster/wire/transport.h"
#include "server/ranges/convergent/host.h"

namespace cairn::sharding {
struct RangeDescriptor;
}  // namespace cairn::sharding

namespace cairn::server {

class ConvergentRowSteps;

// Thread safety: on the range loop.
class ConvergentRanges {
 public:
  ConvergentRanges(const DataPlanePart& part, ConvergentHost& host);
  ConvergentRanges(const ConvergentRanges&) = delete;
  ConvergentRanges& operator=(const ConvergentRanges&) = delete;
  ~ConvergentRanges();

  // ---- replicas ----
  // `created_with_range`: the replica was created with its range, so it has no earlier writes to copy.
  void add_local_replica(Replica& replica, bool created_with_range);
  // Drops all state of the range's local replica. Call it after Replica::abandon().
  void remove_local_replica(RangeId range);
  // Whether a replica that has left its range must stay, because it still has writes to hand over.
  bool must_keep_for_handover(RangeId range);
  ConvergentRowSteps& row_steps();
  void complete_row_step(uint64_t step, std::string_view reply);
  // Raises the fence index of the local replica (docs/design/backups.md#fencing). `done` gets true once that is
  // durable, maybe inside this call.
  void store_fence_index(RangeId range, LogIndex fence_index, std::function<void(bool ok)> done);
  // The fence index of the local replica, and whether that may lack rows that were restored behind the fence.
  std::pair<LogIndex, bool> fence_of(RangeId range);

  // ---- commands ----
  // Checks a command of this node's clients, and may change its consistency. Returns the error that refuses it, or
  // nothing.
  std::string check_mergeable_and_pin_session(CommandCall& call, RangeId range);
  // The node that coordinates the commands of this node's clients in the range: this node where it can. 0: no suitable
  // node is reachable.
  NodeId coordinator_of(RangeId range);
  // An earlier command of the same connection on the same key is under way here, so the call must run here too.
  bool has_earlier_call_on_key(const CommandCall& call) const;
  bool can_coordinate(RangeId range);  // Whether the local replica can coordinate commands, also those of other nodes.
  // Returns the coordinator that this node suggests to other nodes if it cannot coordinate their commands itself.
  NodeId alternative_coordinator(RangeId range);
  // Notes that the node chosen to coordinate the range has refused a command, and has suggested `suggested` instead.
  void record_coordinator_hint(RangeId range, NodeId suggested);
  // Starts the call, and delivers its reply. False: the local replica has to answer the call by itself. Requires:
  // can_coordinate(range).
  bool try_coordinate_command(const CommandCall& call, RangeId range);
  void erase_session_state(uint64_t session);

  // ---- the node ----
  void dispatch_peer_frame(const PeerIdentity& from, std::string_view frame);
  void flush_outgoing_frames();
  void tick(Instant now);
  void on_peer_liveness_changed(NodeId peer, bool newly_connected);
  void fail_requests_to_peer(NodeId peer);
  void stop();
  bool has_unanswered_peer_commands() const;
  Duration longest_wait_for_replicas() const;  // Among the commands that this node coordinates.

  bool has_copied_data_for_move(const sharding::RangeDescriptor& row);
  NodeId awaited_unreachable_source(RangeId range);                  // See AntiEntropy.
  std::vector<HealthReport::Replica> replica_health(RangeId range);  // The state of each replica, as this node sees it.
  // The root hash of the local replica's Merkle tree. None: the replica still has rows to copy, or its tree is not
  // built yet.
  std::optional<uint64_t> local_merkle_root(RangeId range);
  const ConvergentMetrics& metrics() const;
  uint64_t hint_bytes() const;  // The size of all hints on this node, in memory and on disk.

 private:
  class Parts;
  std::unique_ptr<Parts> parts_;
};

}  // namespace cairn::server
