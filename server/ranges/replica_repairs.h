// Repairs the corrupt replicas of this node. One with corrupt tables neither serves nor leads until its leader has sent
// a snapshot. One with a corrupt log gets the entries again from its leader (docs/internals/consensus.md). The corrupt
// files are kept until every replica is repaired.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "server/ranges/ranges.h"

namespace cairn::server {

class Snapshots;

class ReplicaRepairs : DataPlanePart {
 public:
  ReplicaRepairs(const DataPlanePart& part, NodeStorage& storage, Ranges& ranges, Snapshots& snapshots)
      : DataPlanePart(part), storage_(storage), ranges_(ranges), snapshots_(snapshots) {}

  void mark_replica_corrupt(RangeId range, const Error& error);
  void tick();  // Asks the leaders for snapshots of the corrupt replicas, until these are installed.
  // Call this when a snapshot was installed. Returns whether that snapshot had been requested as a repair.
  bool finish_requested_repair(RangeId range) { return asked_.erase(range) > 0; }

  std::vector<RangeId> ranges_awaiting_repair() const;  // The replicas that wait for such a snapshot.

  void drop_repair_state(RangeId range);  // The range's replica is being destroyed.

  // Looks for manifests that were set aside as corrupt. Call it once at the start, when the replicas exist and nothing
  // was written yet.
  Result<void> find_quarantined_files();
  // True: SSTables that only a corrupt manifest names must not be deleted yet.
  bool keeps_files() const { return !manifests_.empty(); }

  // True if the shared log was corrupt and has been replaced by a new one. Replicas that the new log does not know may
  // have existed in the old one.
  bool log_damaged = false;
  // True if the last writes to the shared log were damaged. They may have concerned any replica, also an unknown one.
  bool log_uncertain = false;
  void increment_repair_counters(RangeId range);

 private:
  void track_and_log_corruption(const Replica& replica);
  bool is_every_replica_repaired() const;
  void remove_quarantined_files();
  void forget_damaged_tail();

  NodeStorage& storage_;
  Ranges& ranges_;
  Snapshots& snapshots_;
  std::map<RangeId, Instant> asked_;         // The corrupt replicas, and when to ask for a snapshot again.
  std::set<RangeId> suspect_;                // The replicas whose log has lost something.
  std::map<RangeId, Instant> lonely_since_;  // When each replica was first seen corrupt.
  std::set<RangeId> hopeless_;               // The corrupt replicas of which no other node has a copy.
  std::vector<std::string> manifests_;       // The paths of the corrupt manifests that were set aside.
  std::vector<std::string> orphans_;         // The SSTables that belong to no tablet.
};

}  // namespace cairn::server
