// Tells each replica which data import is active in its keyspace (docs/design/backups.md#fencing).
#pragma once

#include <algorithm>
#include <map>

#include "server/cluster/state/data_plane_part.h"
#include "server/ranges/convergent/host.h"

namespace cairn::server {

class Ranges;
class Replica;
class SessionHub;
class SystemRowStore;

// Invariant: a leader takes the writes of an import only after its node has caught up with the system range in the same
// term. So it knows at least what every earlier leader of its range knew, and a range never again accepts writes of an
// import that it has seen end. Thread safety: on the range loop.
class ImportFenceUpdater final : DataPlanePart, public KnownFences {
 public:
  ImportFenceUpdater(const DataPlanePart& part, Ranges& ranges, SystemRowStore& shared, SessionHub& hub)
      : DataPlanePart(part), ranges_(ranges), shared_(shared), hub_(hub) {}

  uint64_t active_import_id(KeyspaceId keyspace) override;
  LogIndex known_system_index() override { return std::max(reloaded_at_, caught_up_with_); }
  void note_fence_index(LogIndex system_index) override { newest_fence_ = std::max(newest_fence_, system_index); }
  bool check_metadata_is_current() override;

  // The number of the data import whose writes the replica accepts. See RowView::import.
  uint64_t accepted_import_id(const Replica& replica) const;
  // Brings this node's cluster metadata up to date, for local leaders that do not know yet which import is active.
  void confirm_import_for_leaders();
  // The replica's log shows that an import had locked its keyspace as of this index of the system range. If this node
  // lags behind that index, its replicas of the keyspace refuse clients until update_fences_once_caught_up() finds that
  // it has caught up.
  void block_writes_if_metadata_lags(Replica& replica, LogIndex system_index) override;
  void update_fences_once_caught_up();
  void on_settings_reloaded();
  void forget(RangeId range) { confirmed_.erase(range); }

 private:
  bool has_applied_system_index(LogIndex system_index) const;
  void catch_up_with_newest_fence();
  void update_import_fence(Replica& replica) const;
  void update_fences_of_keyspace(KeyspaceId keyspace);

  Ranges& ranges_;
  SystemRowStore& shared_;
  SessionHub& hub_;
  std::map<RangeId, Term> confirmed_;
  // The imports that this node knows only from the logs of ranges, and not yet from its directory.
  std::map<KeyspaceId, LogIndex> rumored_;
  LogIndex reloaded_at_, newest_fence_;
  // The newest fence index that this node knew when it last caught up. It counts as applied, because a forced recovery
  // below level 34 can leave the system range with a shorter log.
  LogIndex caught_up_with_;
  bool asking_ = false, catching_up_ = false;
};

}  // namespace cairn::server
