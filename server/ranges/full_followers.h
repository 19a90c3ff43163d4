// Helps followers with full disks to free space, by sending them snapshots that reflect deletions. It carries out the
// decisions of StaleCopy for the ranges that this node leads.
#pragma once

#include <map>
#include <optional>
#include <utility>

#include "consensus/replicated_log.h"
#include "server/cluster/state/data_plane_part.h"
#include "server/ranges/stale_copy.h"

namespace cairn::server {

class Ranges;
class Replica;
class NodeStorage;
class Snapshots;

class FullFollowers : DataPlanePart {
 public:
  FullFollowers(const DataPlanePart& part, NodeStorage& storage, Ranges& ranges, Snapshots& snapshots)
      : DataPlanePart(part), storage_(storage), ranges_(ranges), snapshots_(snapshots) {}

  void tick(Instant now);

 private:
  using Key = std::pair<RangeId, NodeId>;

  bool is_disk_full(const Key& key, Instant now) const;
  void prepare_or_offer_snapshot(Replica& replica, const consensus::PeerStatus& peer, StaleCopy& copy, Instant now);

  NodeStorage& storage_;
  Ranges& ranges_;
  Snapshots& snapshots_;
  std::map<Key, StaleCopy> copies_;
  // Only one range is compacted at a time, because the disk reserves space for one.
  std::optional<RangeId> compacting_;
  Instant look_at_ = 0;
};

}  // namespace cairn::server
