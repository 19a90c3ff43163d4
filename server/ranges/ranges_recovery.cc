// How the replicas of a node come back from the log and the manifest when the node starts.
#include <fmt/format.h>

#include "server/cluster/state/node_state.h"
#include "server/ranges/ranges.h"
#include "server/ranges/replica_repairs.h"
#include "server/ranges/retained_copies.h"
#include "server/ranges/snapshots.h"
#include "server/replica/commit/move_steps.h"
#include "server/replica/replica.h"
#include "server/replica/waiting/stored_receipts.h"
#include "storage/log/shared_log.h"
#include "storage/tablet/tablet.h"
#include "storage/tablet/tablet_store.h"

namespace cairn::server {

using storage::join_path;

// Finishes a snapshot installation that a crash interrupted between its log record and the manifest edit. If the
// snapshot is corrupt or gone, the replica is marked as corrupt and asks for another one.
Result<void> Ranges::resume_snapshot_install(RangeId range, const storage::RecoveredGroup& group) {
  const std::string dir = incoming_snapshot_dir(storage_.paths().snapshots, group.snapshot_id);
  const auto install = [&]() -> Result<void> {
    CAIRN_TRY(const std::string bytes, storage::read_file(*storage_.env().fs, join_path(dir, "META")));
    const auto meta = SnapshotMeta::decode(bytes);
    if (!meta || meta->range != range) return Error{ErrorCode::kCorruption, dir + "/META is corrupt"};
    return storage_.store().install_now(range, dir, meta->manifest, meta->position);
  };
  const auto installed = install();
  if (installed) return {};
  const ErrorCode code = installed.error().code;
  if (code != ErrorCode::kCorruption && code != ErrorCode::kNotFound) return installed.error();
  storage::AppliedPosition position;
  position.index = group.start.index;
  position.term = group.start.ballot;
  // This also happens to a corrupt replica that has shortened its log, which still names a snapshot removed long ago.
  return storage_.store().condemn(
      range, position,
      with_context(installed.error(), "its rows end before its log begins, and its last snapshot cannot replace them"));
}

// A split or merge is decided by its edit of the manifest. The records that follow it may be missing from the log.
void Ranges::recover_splits_and_merges(storage::LogRecovery& recovery) {
  for (const RangeId id : storage_.store().tablets()) {
    const std::string bytes(descriptor_of_state(storage_.store().find(id)->state()));
    const auto state = sharding::decode_range_descriptor(bytes);
    if (!state || RetainedCopies::is_copy(id)) continue;
    storage::RecoveredGroup& group = recovery.groups[id];
    if (const ReplicaId own = state->replica_on(node_.identity.node);
        group.descriptor.empty() && own > group.tombstone) {
      storage_.log().create_group(id, own, bytes);
      group.replica = own;
      group.descriptor = bytes;
      group.suspect = true;  // The log has lost all records of this replica.
    }
    if (!group.descriptor.empty() && group.start.index < state->begins_at) {
      group.start = {state->begins_at, state->begins_term, voters_only(state->members).encode()};
      storage_.log().compact_to(id, group.start);
    }
    for (const auto& [parent, serial] : state->made_from) {
      const auto found = recovery.groups.find(parent);
      if (found == recovery.groups.end() || found->second.descriptor.empty() ||
          storage_.store().find(parent) != nullptr)
        continue;
      storage_.log().tombstone_group(parent, found->second.replica);
      found->second.tombstone = found->second.replica;
      found->second.descriptor.clear();
    }
  }
}

Result<void> Ranges::recover_replica(RangeId id, storage::RecoveredGroup& group, const storage::LogRecovery& recovery) {
  const auto descriptor = sharding::decode_range_descriptor(group.descriptor);
  if (!descriptor) {
    return Error{ErrorCode::kCorruption, fmt::format("the create record of range {} is malformed", id.value)};
  }
  storage::Tablet* tablet = storage_.store().find(id);
  const bool untouched = group.hard_state.term.value == 0 && group.start.index.value == 0 && !group.suspect;
  // The creation of this replica never finished.
  if (tablet == nullptr && !descriptor->is_first() && untouched && !recovery.set_aside) return {};
  if (group.snapshot_id != 0 && (tablet == nullptr || tablet->flushed().index < group.start.index)) {
    CAIRN_TRY_VOID(resume_snapshot_install(id, group));
  }
  CAIRN_TRY(tablet, storage_.store().create(id));
  if (tablet->flushed().index < group.start.index) {
    storage::AppliedPosition position;
    position.index = group.start.index;
    position.term = group.start.ballot;
    const Error lost{
        ErrorCode::kCorruption,
        "its rows end before its log begins: they were corrupt, or the manifest that named their files is lost"};
    CAIRN_TRY_VOID(storage_.store().condemn(id, position, lost));
  }
  consensus::RecoveredState state;
  state.hard_state = {group.hard_state.term, group.hard_state.voted_for, group.hard_state.voted_incarnation,
                      group.hard_state.commit};
  state.start_index = group.start.index;
  state.start_term = group.start.ballot;
  if (!group.start.configuration.empty()) {
    const auto configuration = consensus::Configuration::decode(group.start.configuration);
    if (!configuration) {
      return Error{ErrorCode::kCorruption, fmt::format("the configuration of range {} is malformed", id.value)};
    }
    state.start_configuration = *configuration;
  } else if (descriptor->is_first()) {
    state.start_configuration = voters_only(descriptor->members);
  }
  const auto take = [](storage::LogEntry& entry) -> consensus::Entry {
    return {entry.index, entry.ballot, static_cast<consensus::EntryType>(entry.type), entry.time_ms,
            std::move(entry.payload)};
  };
  for (storage::LogEntry& entry : group.entries) state.entries.push_back(take(entry));
  LogIndex last = state.entries.empty() ? state.start_index : state.entries.back().index;
  for (auto& [index, slot] : group.slots) {
    state.slots.push_back(take(slot));
    if (index == last.next()) last = index;
  }
  state.applied = tablet->flushed().index;
  state.time_ms = tablet->flushed().time_ms;
  // This replica was created during the repair of a corrupt log, which may have held earlier votes of it.
  const bool forgotten = recovery.set_aside && group.hard_state.term.value == 0;
  state.suspect = group.suspect || forgotten;
  if (state.applied > last) {
    if (!recovery.suspect) {
      loop_.note(LogLevel::kError, id,
                 fmt::format("the log ends at {}, before the tablet's index {}", last.value, state.applied.value));
    }
    reset_state_after_log_loss(id, *tablet, state);
  }
  construct_and_register_replica(*descriptor, group.replica, std::move(state), *tablet);
  return {};
}

Result<void> Ranges::recover_all_replicas(storage::LogRecovery& recovery) {
  started_at_ = loop_.now();
  // List the snapshots left by the previous process before any replica can create new ones.
  const std::string& snap_dir = storage_.paths().snapshots;
  CAIRN_TRY(const auto leftovers, storage_.env().fs->list(snap_dir));
  recover_splits_and_merges(recovery);
  for (auto& [id, group] : recovery.groups) {
    if (group.tombstone.value != 0) tombstones_[id] = group.tombstone;
    if (!group.descriptor.empty()) CAIRN_TRY_VOID(recover_replica(id, group, recovery));
  }
  for (RangeId id : storage_.store().tablets()) {
    // A tablet without a replica was being destroyed, or its creation never became durable. It is kept if a corrupt log
    // may have lost that record.
    const bool kept = RetainedCopies::is_copy(id) || (recovery.set_aside && !tombstones_.contains(id));
    if (!replicas_.contains(id) && !kept) CAIRN_TRY_VOID(storage_.store().drop(id));
  }
  CAIRN_TRY_VOID(retained_copies_->load());
  for (const std::string& name : leftovers)
    CAIRN_TRY_VOID(storage::remove_tree(*storage_.env().fs, join_path(snap_dir, name)));
  CAIRN_TRY_VOID(repairs_.find_quarantined_files());
  return repairs_.keeps_files() ? Result<void>{} : storage_.store().collect_garbage();
}

}  // namespace cairn::server
