// What this node knows of each convergent range: who has it, who coordinates it, and its replica here.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "consensus/convergent/replica_set.h"
#include "consensus/protocol.h"
#include "consensus/protocol_event.h"
#include "server/cluster/state/keyspace_record.h"
#include "server/ranges/convergent/convergent_replica.h"
#include "server/ranges/convergent/peer_exchange.h"
#include "sharding/ring_order.h"

namespace cairn::server {

using EventKind = consensus::ProtocolEvent::Kind;

struct ConvergentRange {
  RangeId id;
  KeyspaceId keyspace;
  consensus::ReplicaSet replicas;
  std::vector<std::pair<NodeId, ReplicaId>> members;  // The nodes of `replicas.present`, with their replica ids.
  // The replication settings of the keyspace. None: this node has not read them yet.
  std::optional<Replication> chosen;
  std::unique_ptr<ConvergentReplica> copy;  // Null: this node has no replica of the range.
  bool retired = false;                     // The local replica has left the range, and is about to be destroyed.
  // For each node, a logical time. Rows that the node read before that time are refused, because they could bring back
  // keys whose tombstones have been purged.
  Marks purged_before;

  bool has_sites() const { return consensus::protocol_of(keyspace) == consensus::Protocol::kSites; }
  bool allows_minority_writes() const;  // Whether the keyspace lets a write succeed without a majority of the replicas.
  bool coordinates() const {
    return chosen && copy && !retired && copy->filled() && copy->purged_epoch() <= replicas.epoch;
  }
  // Whether rows from this source may be merged. False: they could bring back a deleted key, or count for a quorum of
  // replicas that have moved on.
  bool accepts_rows_from(const Source& source) const;

 private:
  friend class ConvergentRangeTable;
  // `replicas` is computed again when one of these changes: the version of the cluster's range metadata, or the serial
  // number of the last planned move that the local replica knows.
  uint64_t rows_version_ = 0, own_serial_ = 0;
  NodeId origin_, hint_;
  uint64_t origin_version_ = 0;
  Instant hint_until_ = 0, in_site_until_ = 0;
};

// Thread safety: on the range loop. A ConvergentRange keeps its address as long as the range has a row in the directory
// or a replica here. The pending reads and writes of that replica end before the replica is removed.
class ConvergentRangeTable : DataPlanePart {
 public:
  ConvergentRangeTable(const DataPlanePart& part, const PeerExchange& exchange)
      : DataPlanePart(part), exchange_(exchange) {}

  ConvergentRange* find_and_refresh(RangeId id);  // null: this node knows no such range
  ConvergentReplica* local_replica_of(RangeId id);
  const std::set<RangeId>& local() const { return local_; }
  void add_local_replica(std::unique_ptr<ConvergentReplica> replica);
  void remove_local_replica(RangeId id);
  void update_reachability_and_prune();
  void nodes_changed() { ++version_; }
  // Adds the event to the history of the range's local replica, if there is one.
  void record_protocol_event(RangeId id, const consensus::ProtocolEvent& event, uint64_t count = 1);

  // Returns the node that coordinates the commands of this node's clients in the range: this node if it can, or the
  // leader of its site (zone). 0: none.
  NodeId coordinator_for(ConvergentRange& range);
  // Call it for a command with the consistency LOCAL, which another site would refuse. For a while the coordinator is
  // then chosen in this site, as long as the site has a quorum, even a slow one.
  void prefer_coordinator_in_site(ConvergentRange& range) const;
  // Returns the coordinator that this node suggests when it refuses the command of another node. 0: none.
  NodeId alternative_coordinator(const ConvergentRange& range) const;
  void record_coordinator_hint(ConvergentRange& range, NodeId other);

  consensus::Quorum quorum_for_consistency(const ConvergentRange& range, Consistency level, bool reading) const;
  consensus::Quorum::Nodes reachable_replicas(const ConvergentRange& range) const;
  Duration unreachable_duration(NodeId node) const;  // For how long the node has been unreachable. 0: it is reachable.
  bool is_same_site(NodeId a, NodeId b) const;
  // Whether the node is in another site (zone) than this one. Always false in a keyspace without sites.
  bool is_in_other_site(RangeId id, NodeId node) const;
  // Whether the command has the consistency LOCAL and a client in another site. This node must not coordinate it then.
  bool is_local_to_other_site(const ReplyTarget& target) const;
  // The reachable nodes that can store writes for an absent replica of the range (hinted handoff). They have replicas
  // of its keyspace, but none of the range. The last one is the first choice.
  std::vector<NodeId> hint_holder_candidates(const ConvergentRange& range) const;
  // Whether the node counts as lost permanently, so that hinted handoff and the purge of tombstones no longer wait for
  // it.
  bool is_considered_lost(const ConvergentRange& range, NodeId node) const;

 private:
  void update_membership(ConvergentRange& range, const sharding::RangeDescriptor* row) const;
  bool can_forward_to(NodeId node) const;
  consensus::Quorum quorum_within_site(NodeId site, const ConvergentRange& range, uint32_t count, bool reading) const;
  NodeId choose_coordinator(const ConvergentRange& range) const;

  const PeerExchange& exchange_;
  std::map<RangeId, ConvergentRange> ranges_;
  std::set<RangeId> local_;
  uint64_t version_ = 1, swept_version_ = 0;
  std::map<NodeId, Instant> silent_since_;
  mutable sharding::RingOrder ring_;
};

struct MergedRows {
  size_t changed = 0;
  std::string richer;  // The keys for which the local replica had more than the other one, each encoded by put_bytes().
};
// Merges rows of another node into the local replica. `done` gets true if all of them are merged and durable.
void merge_rows_into_local_replica(ConvergentRange& range, KeyRows rows, const Source& source,
                                   std::move_only_function<void(bool ok, const MergedRows& merged)> done);

}  // namespace cairn::server
