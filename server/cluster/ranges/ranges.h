// The replicas of one shard: made when the node starts and when group 0 names them, destroyed when it names them no
// more.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <utility>
#include <vector>

#include "base/key_place.h"
#include "consensus/replicated_log.h"
#include "server/cluster/ranges/shard_storage.h"
#include "server/cluster/ranges/slot_replicas.h"
#include "sharding/range_descriptor.h"
#include "sharding/range_map.h"

namespace cairn::storage {
struct LogRecovery;
struct RecoveredGroup;
class Tablet;
}  // namespace cairn::storage

namespace cairn::server {

class Convergent;
class Repairs;
class ReplicaHost;
class SplitsAndMerges;
struct ConsensusFrame;

// The rest of a shard learns by these what has become of its replicas.
class RangeEvents {
 public:
  virtual ~RangeEvents() = default;
  virtual void replica_added(Replica& replica) = 0;
  virtual void replica_removed(Replica& replica) = 0;  // it is about to be destroyed
  virtual void snapshot_installed(Replica& replica) = 0;
  virtual void ranges_changed(const std::vector<RangeId>& changed) = 0;  // sorted: those that have lost slots
};

// Thread safety: on the range loop. Owns the replicas. One is destroyed only in a task of its own, so a pointer to it
// holds until the present task ends.
class Ranges : ShardPart {
 public:
  using Replicas = std::map<RangeId, std::unique_ptr<Replica>>;
  Ranges(const ShardPart& part, ShardStorage& storage, ReplicaHost& host, RangeEvents& events, Convergent& convergent,
         Repairs& repairs, SplitsAndMerges& reshapes);
  ~Ranges();

  // The log decides which replicas exist and what they hold; the manifest is brought in line before any tablet is used.
  Result<void> recover(storage::LogRecovery& recovery);
  Result<void> begin_system();  // the replica of the system range, unless there is one
  void reconcile();             // with what the directory says
  void shapes_changed();        // of replicas here; before any command runs
  void tick();

  const Replicas& all() const { return replicas_; }
  Replica* find(RangeId range) const;  // null: it is not in this shard
  // The rows of group 0, or what replicas here know better.
  const sharding::RangeMap& map() const { return map_; }
  // Null: none here, or not known yet.
  Replica* at(KeyPlace place) const {
    for (const auto& [keyspace, slots] : by_place_) {
      if (keyspace == place.keyspace) return slots[place.slot];
    }
    return nullptr;
  }
  Replica* at(KeyPlace place, std::string_view key) const;  // also in an ordered keyspace
  // It has had the time to learn its leader, and is not about to go.
  bool established(const Replica& replica) const;
  // Of a convergent one. False: it has left, although its node may have got another one.
  bool is_named(const Replica& replica, const sharding::RangeDescriptor& row) const;

  // The replicas that periodic work looks at: the busy ones, and some idle ones in turn. Those behind `after` come
  // first.
  std::vector<Replica*> attended(RangeId after = {}) const;
  void attend(const Replica& replica);          // it has worked
  void stir() { hurried_ = replicas_.size(); }  // the cluster has changed: idle ones have their turns sooner

  // The replica of the range on another node that a message is for; 0: not known yet.
  ReplicaId replica_id(RangeId range, NodeId node, const consensus::Message& message) const;
  // The replica that a message is for. Null: an unknown range, or another life of a replica: it is dropped.
  Replica* addressed(NodeId from, const ConsensusFrame& frame, const consensus::Message& message);

  // For SplitsAndMerges. The replica of this node in `range` has never been here, and nothing stands in its way.
  bool may_make(const sharding::RangeDescriptor& range) const;
  void record(const sharding::RangeDescriptor& range);  // in the log, before its tablet is made
  enum class Birth : uint8_t { kFollows, kCampaigns, kInherits };
  void add_born(const sharding::RangeDescriptor& range, Birth birth);  // a split or merge has made its tablet
  void destroy(RangeId range) { destroy_all({&range, 1}); }

 private:
  // ranges_recovery.cc
  Result<void> install_again(RangeId range, const storage::RecoveredGroup& group);
  void recover_from_states(storage::LogRecovery& recovery);
  Result<void> recover_group(RangeId id, storage::RecoveredGroup& group, const storage::LogRecovery& recovery);

  // ranges.cc
  std::unique_ptr<consensus::ReplicatedLog> make_core(const sharding::RangeDescriptor& range, ReplicaId id,
                                                      consensus::RecoveredState state);
  Replica& add(const sharding::RangeDescriptor& range, ReplicaId id, consensus::RecoveredState state,
               storage::Tablet& tablet);
  void begin_suspect(RangeId range, const storage::Tablet& tablet, consensus::RecoveredState& state);
  Result<Replica*> begin(const sharding::RangeDescriptor& range, ReplicaId id);  // one that the log does not know
  Result<void> create(const sharding::RangeDescriptor& row);
  Result<bool> prepare_tablets();  // true: more are to be made
  void campaign(RangeId range, Instant until);
  bool is_replaced(const Replica& replica) const;
  bool is_needless(const Replica& replica) const;
  void forget_removed(Replica& replica);
  bool needs_turns(const Replica& replica) const;
  void destroy_all(std::span<const RangeId> ranges);
  void drop_tablets();
  void follow_shapes();

  ShardStorage& storage_;
  ReplicaHost& host_;
  RangeEvents& events_;
  Convergent& convergent_;
  Repairs& repairs_;
  SplitsAndMerges& reshapes_;
  Instant started_at_ = 0;
  boost::unordered_flat_map<uint64_t, Replica*> by_id_;  // replicas_ again: a forwarded command asks several times
  Replicas replicas_;
  sharding::RangeMap map_;
  std::vector<std::pair<KeyspaceId, SlotReplicas>> by_place_;
  uint64_t reconciled_ = 0;  // version of the directory's ranges; 0: something is left to do
  std::map<RangeId, ReplicaId> tombstones_;
  std::map<RangeId, LogPosition> dropping_;  // tablets that go when the log is durable up to there
  std::set<RangeId> prepared_;               // tablets that were made ahead of their replicas
  std::set<RangeId> newborn_;
  std::map<RangeId, bool> attended_;                       // true: it has worked since the last tick
  size_t hurried_ = 0;                                     // turns of idle ones
  RangeId visited_;                                        // the last idle one that had its turn
  std::map<std::pair<RangeId, NodeId>, ReplicaId> heard_;  // replicas that the configuration here does not know yet
};

}  // namespace cairn::server
