// Tells each replica which data import is active in its keyspace (docs/design/backups.md#fencing).
#pragma once

#include <map>

#include "server/cluster/state/data_plane_part.h"

namespace cairn::server {

class Ranges;
class Replica;
class SystemRowStore;

// Invariant: a leader takes the writes of an import only after its node has caught up with the system range in the same
// term. So it knows at least what every earlier leader of its range knew, and a range never again accepts writes of an
// import that it has seen end. Thread safety: on the range loop.
class ImportFenceUpdater : DataPlanePart {
 public:
  ImportFenceUpdater(const DataPlanePart& part, Ranges& ranges, SystemRowStore& shared)
      : DataPlanePart(part), ranges_(ranges), shared_(shared) {}

  // The number of the data import whose writes the replica accepts. See RowView::import.
  uint64_t accepted_import_id(const Replica& replica) const;
  // Brings this node's cluster metadata up to date, for local leaders that do not know yet which import is active.
  void confirm_import_for_leaders();
  // The replica's log shows that an import had locked its keyspace as of this index of the system range. If this node
  // lags behind that index, its replicas of the keyspace refuse writes until update_fences_once_caught_up() finds that
  // it has caught up.
  void block_writes_if_metadata_lags(Replica& replica, LogIndex system_index);
  void update_fences_once_caught_up();
  void forget(RangeId range) { confirmed_.erase(range); }

 private:
  bool has_applied_system_index(LogIndex system_index) const;
  void update_import_fence(Replica& replica) const;
  void update_fences_of_keyspace(KeyspaceId keyspace);

  Ranges& ranges_;
  SystemRowStore& shared_;
  std::map<RangeId, Term> confirmed_;
  // The imports that this node knows only from the logs of ranges, and not yet from its directory.
  std::map<KeyspaceId, LogIndex> rumored_;
  bool asking_ = false;
};

}  // namespace cairn::server
