// What this node knows of each convergent range: who has it, who coordinates it, and its replica here.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "consensus/convergent/replica_set.h"
#include "consensus/protocol_event.h"
#include "server/cluster/convergent/local_copy.h"
#include "server/cluster/convergent/peer_exchange.h"
#include "server/cluster/state/keyspace_record.h"

namespace cairn::server {

using EventKind = consensus::ProtocolEvent::Kind;

struct ConvergentRange {
  RangeId id;
  KeyspaceId keyspace;
  consensus::ReplicaSet replicas;
  std::vector<std::pair<NodeId, ReplicaId>> members;  // of `replicas.present`
  std::optional<Replication> chosen;                  // none: this node has not read the row of the keyspace yet
  std::unique_ptr<LocalCopy> copy;                    // null: none here
  bool retired = false;                               // it has left the range, and is about to be destroyed
  Marks purged_before;                                // what was read earlier may hold keys whose deletion is purged

  bool has_sites() const { return consensus::protocol_of(keyspace) == consensus::Protocol::kSites; }
  bool takes_minority_writes() const;  // by the choices of its keyspace
  bool coordinates() const {
    return chosen && copy && !retired && copy->filled() && copy->purged_epoch() <= replicas.epoch;
  }
  // False: merging the rows could bring back a deleted key, or count for a quorum of replicas that have moved on.
  bool admits(const Source& source) const;

 private:
  friend class RangeTable;
  uint64_t rows_version_ = 0, own_serial_ = 0;  // of what `replicas` was made from
  NodeId origin_, hint_;
  uint64_t origin_version_ = 0;
  Instant hint_until_ = 0;
};

// Thread safety: on the range loop. A range stays where it is for as long as it has a row or a replica here, and a step
// of that replica ends before it goes.
class RangeTable : ShardPart {
 public:
  RangeTable(const ShardPart& part, const PeerExchange& exchange) : ShardPart(part), exchange_(exchange) {}

  ConvergentRange* find(RangeId id);  // null: this node knows no such range
  LocalCopy* copy_of(RangeId id);
  const std::set<RangeId>& local() const { return local_; }
  void add(std::unique_ptr<LocalCopy> copy);
  void remove(RangeId id);
  void tick();
  void nodes_changed() { ++version_; }
  void record(RangeId id, const consensus::ProtocolEvent& event, uint64_t count = 1);  // if a replica is here

  // The node that runs the commands of this node's clients: this one where it can, or the leader of the site. 0: none.
  NodeId origin(ConvergentRange& range);
  NodeId origin_after_this(const ConvergentRange& range) const;  // for a node whose command is refused here
  void refused(ConvergentRange& range, NodeId other);

  consensus::Quorum quorum(const ConvergentRange& range, Consistency level, bool reading) const;
  consensus::Quorum::Nodes reached(const ConvergentRange& range) const;
  Duration silent_for(NodeId node) const;  // 0: it is reached
  bool same_site(NodeId a, NodeId b) const;
  bool in_other_site(RangeId id, NodeId node) const;  // false in a keyspace without sites
  // Nodes with other replicas of the keyspace, that can keep hints.
  std::vector<NodeId> stand_ins(const ConvergentRange& range) const;
  // No write of that node is waited for any more.
  bool is_written_off(const ConvergentRange& range, NodeId node) const;

 private:
  void follow(ConvergentRange& range, const sharding::RangeDescriptor* row) const;
  bool takes_commands(NodeId node) const;
  consensus::Quorum quorum_in(NodeId site, const ConvergentRange& range, uint32_t count, bool reading) const;
  NodeId choose_origin(const ConvergentRange& range) const;

  const PeerExchange& exchange_;
  std::map<RangeId, ConvergentRange> ranges_;
  std::set<RangeId> local_;
  uint64_t version_ = 1, swept_version_ = 0;
  std::map<NodeId, Instant> silent_since_;
};

struct MergedRows {
  size_t changed = 0;
  std::string richer;  // keys of which the replica here had more, each as bytes
};
// Merges rows of another node into the replica here. `done`: they all are durable.
void merge_all(ConvergentRange& range, KeyRows rows, const Source& source,
               std::move_only_function<void(bool ok, const MergedRows& merged)> done);

}  // namespace cairn::server
