// Brings deletions to the followers that lack room on their disks. It carries out what StaleCopy decides for the ranges
// that this node leads.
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

  bool lacks_room(const Key& key, Instant now) const;
  void help(Replica& replica, const consensus::PeerStatus& peer, StaleCopy& copy, Instant now);

  NodeStorage& storage_;
  Ranges& ranges_;
  Snapshots& snapshots_;
  std::map<Key, StaleCopy> copies_;
  std::optional<RangeId> compacting_;  // One range at a time is compacted, since the disk keeps room for one.
  Instant look_at_ = 0;
};

}  // namespace cairn::server
