// The replicas of one node. They are made when the node starts and when the system range assigns them to it, and
// destroyed when the system range no longer does.
//
// Invariant: a node has at most one replica of a range.
// Invariant: the tablet of a destroyed replica is dropped only when its tombstone is durable in the log.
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
#include "server/ranges/local_replica_by_slot.h"
#include "server/ranges/node_storage.h"
#include "sharding/range_descriptor.h"
#include "sharding/range_map.h"
#include "storage/census/row_class.h"

namespace cairn::storage {
struct LogRecovery;
struct RecoveredGroup;
class Tablet;
}  // namespace cairn::storage

namespace cairn::server {

class ConvergentRanges;
class ReplicaRepairs;
class ReplicaHost;
class RetainedCopies;
class SplitsAndMerges;
struct ConsensusFrame;

// These callbacks tell the rest of a node what has become of its replicas.
class RangeObserver {
 public:
  virtual ~RangeObserver() = default;
  virtual void on_replica_added(Replica& replica) = 0;
  virtual void on_replica_removed(Replica& replica) = 0;  // The replica is about to be destroyed.
  virtual void on_snapshot_installed(Replica& replica) = 0;
  // `changed` is sorted, and names the ranges that have lost slots.
  virtual void ranges_changed(const std::vector<RangeId>& changed) = 0;
};

// Thread safety: on the range loop. Owns the replicas. One is destroyed only in a task of its own, so a pointer to it
// holds until the current task ends.
class Ranges : DataPlanePart {
 public:
  using Replicas = std::map<RangeId, std::unique_ptr<Replica>>;
  Ranges(const DataPlanePart& part, NodeStorage& storage, ReplicaHost& host, RangeObserver& events,
         ConvergentRanges& convergent, ReplicaRepairs& repairs, SplitsAndMerges& splits_and_merges);
  ~Ranges();

  // The log decides which replicas exist and what they hold; the manifest is brought in line before any tablet is used.
  Result<void> recover_all_replicas(storage::LogRecovery& recovery);
  Result<void> begin_system();      // Makes the replica of the system range, unless there is one.
  void reconcile_with_directory();  // Creates and destroys replicas until they match the directory.
  // Call it when the bounds of a local replica have changed, before any command runs.
  void rebuild_map_and_reconcile_later();
  void reconcile_and_refresh_tick_set();

  const Replicas& all() const { return replicas_; }
  storage::SharedLog& log() const { return storage_.log(); }        // Requires: there is a replica.
  storage::TabletStore& store() const { return storage_.store(); }  // Requires: there is a replica.
  Replica* find(RangeId range) const;                               // Null: this node has no replica of the range.
  RetainedCopies& retained_copies() const { return *retained_copies_; }
  // The bounds of all ranges: from the rows of the system range, or from local replicas that know newer ones.
  const sharding::RangeMap& map() const { return map_; }
  // The local replica that has the slot. Null: there is none, or the range is not known yet.
  Replica* at(KeyPlace place) const {
    for (const auto& [keyspace, slots] : by_place_) {
      if (keyspace == place.keyspace) return slots[place.slot];
    }
    return nullptr;
  }
  // Finds the local replica of a key, also in an ordered keyspace.
  Replica* find_replica_for_key(KeyPlace place, std::string_view key) const;
  // Whether the replica has had the time to learn its leader, and is not about to be destroyed.
  bool is_replica_established(const Replica& replica) const;
  // Whether the range's metadata still lists this convergent replica. False: the replica was removed, although its node
  // may have got a new replica of the range.
  bool is_listed_in_descriptor(const Replica& replica, const sharding::RangeDescriptor& row) const;

  // The replicas that periodic work looks at: the busy ones, and some idle ones in rotation. Those with a range id
  // above `after` come first.
  std::vector<Replica*> replicas_to_tick(RangeId after = {}) const;
  void mark_for_ticks(const Replica& replica);  // The replica has worked, so periodic work looks at it.
  // Makes periodic work visit the idle replicas sooner, because the cluster has changed.
  void stir() { hurried_ = replicas_.size(); }

  // The replica of the range on another node that a message is for; 0: not known yet.
  ReplicaId destination_replica_id(RangeId range, NodeId node, const consensus::Message& message) const;
  // Returns the local replica that a consensus message is for. Null: the message is to be dropped, because the range is
  // unknown, or its sender or receiver is a replica that has been removed or replaced.
  Replica* find_message_recipient(NodeId from, const ConsensusFrame& frame, const consensus::Message& message);

  // Whether this node may create its replica of the range: no replica, tombstone or tablet that is being dropped stands
  // in the way.
  bool may_create_replica(const sharding::RangeDescriptor& range) const;
  // Writes a new replica into the log, before its tablet is made.
  void record_descriptor_in_log(const sharding::RangeDescriptor& range);
  enum class Birth : uint8_t { kFollows, kCampaigns, kInherits };
  // Starts a replica whose tablet a split or merge has made.
  void add_from_split_or_merge(const sharding::RangeDescriptor& range, Birth initial_role);
  // A tablet that a split or merge has made does not know its number of keys at first. Until KeyCounter has counted
  // them, its entry here has the keys of its parents. After a split the left half stands for both.
  struct InheritedKeys {
    uint64_t generation = 0;
    storage::RowSum sum;
  };
  std::map<RangeId, InheritedKeys>& inherited_keys() { return inherited_keys_; }
  void destroy(RangeId range) { destroy_replicas({&range, 1}); }

 private:
  // ranges_recovery.cc
  Result<void> resume_snapshot_install(RangeId range, const storage::RecoveredGroup& group);
  void recover_splits_and_merges(storage::LogRecovery& recovery);
  Result<void> recover_replica(RangeId id, storage::RecoveredGroup& group, const storage::LogRecovery& recovery);

  // ranges.cc
  std::unique_ptr<consensus::ReplicatedLog> make_consensus_core(const sharding::RangeDescriptor& range, ReplicaId id,
                                                                consensus::RecoveredState state);
  Replica& construct_and_register_replica(const sharding::RangeDescriptor& range, ReplicaId id,
                                          consensus::RecoveredState state, storage::Tablet& tablet);
  void reset_state_after_log_loss(RangeId range, const storage::Tablet& tablet, consensus::RecoveredState& state);
  // Starts a replica that the log does not know yet.
  Result<Replica*> start_new_replica(const sharding::RangeDescriptor& range, ReplicaId id);
  Result<void> create_replica_if_needed(const sharding::RangeDescriptor& row);
  Result<bool> create_initial_tablet_batch();  // True: more tablets are to be made.
  void campaign_until_leader_known(RangeId range, Instant until);
  bool is_replaced_by_merge(const Replica& replica) const;
  bool is_obsolete(const Replica& replica) const;
  void report_removed_members_to_core(Replica& replica);
  bool needs_ticks(const Replica& replica) const;
  bool flush_metadata_before_removal(const Replica& replica);
  void destroy_replicas(std::span<const RangeId> ranges);
  void drop_removed_replicas_tablets();
  void rebuild_range_map();

  NodeStorage& storage_;
  ReplicaHost& host_;
  RangeObserver& events_;
  ConvergentRanges& convergent_;
  ReplicaRepairs& repairs_;
  SplitsAndMerges& splits_and_merges_;
  std::unique_ptr<RetainedCopies> retained_copies_;
  Instant started_at_ = 0;
  // A faster index of `replicas_`, because a forwarded command looks up its replica several times.
  boost::unordered_flat_map<uint64_t, Replica*> by_id_;
  Replicas replicas_;
  sharding::RangeMap map_;
  std::vector<std::pair<KeyspaceId, LocalReplicaBySlot>> by_place_;
  // The version of the directory's ranges that the replicas match. 0: reconcile_with_directory() has work left.
  uint64_t reconciled_ = 0;
  std::map<RangeId, ReplicaId> tombstones_;
  // These replicas are removed when the system range is flushed up to the given index.
  std::map<RangeId, LogIndex> unflushed_removals_;
  // These tablets are dropped when the log is durable up to the given position.
  std::map<RangeId, LogPosition> dropping_;
  std::set<RangeId> prepared_;  // The tablets that were made ahead of their replicas.
  std::set<RangeId> newborn_;
  std::map<RangeId, InheritedKeys> inherited_keys_;
  std::map<RangeId, bool>
      attended_;        // The replicas of replicas_to_tick(). True: the replica has worked since the last tick.
  size_t hurried_ = 0;  // Periodic work makes this many more visits to idle replicas at the faster pace.
  RangeId visited_;     // The last idle replica that periodic work has visited.
  // Remote replicas that have sent messages, but that the local configuration does not know yet.
  std::map<std::pair<RangeId, NodeId>, ReplicaId> heard_;
};

}  // namespace cairn::server
