// The replicas of one shard: made when the node starts, and when group 0 names them.
#pragma once

#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "base/key_place.h"
#include "base/result.h"
#include "base/types.h"
#include "consensus/replicated_log.h"
#include "server/cluster/peer_frames.h"
#include "server/cluster/slot_replicas.h"
#include "sharding/range_descriptor.h"

namespace cairn::storage {
struct LogRecovery;
struct RecoveredGroup;
class Tablet;
}  // namespace cairn::storage

namespace cairn::server {

class Shard;
struct NodeState;
class Replica;

// Thread safety: on the range loop. Owns the replicas.
class Ranges {
 public:
  using Replicas = std::map<RangeId, std::unique_ptr<Replica>>;
  Ranges(Shard& shard, const NodeState& node);
  ~Ranges();

  // The log decides which replicas exist and what they hold; the manifest is brought in line before any tablet is used.
  Result<void> recover(storage::LogRecovery& recovery);
  Result<void> begin_system();  // the replica of the system range, unless there is one
  void reconcile();             // with what the directory says

  const Replicas& all() const { return replicas_; }
  Replica* find(RangeId range) const;  // null: it is not in this shard
  // False until a range of the keyspace is known.
  bool knows(KeyspaceId keyspace) const { return slots_of(keyspace) != nullptr; }
  // Null: none here, or not known yet.
  Replica* at(KeyPlace place) const {
    const SlotReplicas* slots = slots_of(place.keyspace);
    return slots == nullptr ? nullptr : (*slots)[place.slot];
  }

  // The replica of the range on another node, as the configuration of its group names it; 0: not known yet.
  ReplicaId replica_id(RangeId range, NodeId node) const;
  // The replica that a message is for. Null: an unknown range, or another life of a replica: it is dropped.
  Replica* addressed(NodeId from, const ConsensusFrame& frame);

 private:
  Result<void> install_again(RangeId range, const storage::RecoveredGroup& group);
  std::unique_ptr<consensus::ReplicatedLog> make_core(const sharding::RangeDescriptor& range, ReplicaId id,
                                                      consensus::RecoveredState state);
  Replica& add(const sharding::RangeDescriptor& range, ReplicaId id, consensus::RecoveredState state,
               storage::Tablet& tablet);
  Result<Replica*> begin(const sharding::RangeDescriptor& range, ReplicaId id);  // one that the log does not know
  Result<void> create(const sharding::RangeDescriptor& range);

  const SlotReplicas* slots_of(KeyspaceId keyspace) const {
    for (const auto& [id, slots] : by_place_) {
      if (id == keyspace) return &slots;
    }
    return nullptr;
  }

  Shard& shard_;
  const NodeState& node_;
  Replicas replicas_;
  std::vector<std::pair<KeyspaceId, SlotReplicas>> by_place_;
  std::map<RangeId, ReplicaId> tombstones_;
  std::map<std::pair<RangeId, NodeId>, ReplicaId> heard_;  // for answers before the configuration is known here
};

}  // namespace cairn::server
