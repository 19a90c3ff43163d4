// Decides which backups of a store stay (docs/operating/backups.md#retention). Pure.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "server/cluster/backups/backup_catalog.h"

namespace cairn::server {

inline constexpr uint64_t kHoldMs = uint64_t{7} * 86'400'000;
inline constexpr size_t kLossesHeldMax = 5, kRestoreSourcesHeldMax = 5;

using KeysByDatabase = std::map<uint64_t, uint64_t>;

// The last backup before a large loss of keys.
struct HeldLoss {
  std::string backup;
  uint64_t keys = 0;  // The number of keys that were lost.
  uint64_t until_ms = 0;
  friend bool operator==(const HeldLoss&, const HeldLoss&) = default;
};

// What a manifest says for the retention. Old manifests have none of it.
struct RetentionNotes {
  std::string before = {};  // As in BackupOrder.
  bool skipped_census = false;
  KeysByDatabase keys = {};  // If the keys were not counted exactly: the result of DBSIZE just after the snapshot.
  // Each backup inherits this list from its predecessor, so the newest backup's list applies to the whole store.
  std::vector<HeldLoss> losses = {};
  BackupTrigger trigger = parse_backup_trigger(before);  // This is not stored, but derived from `before`.
};

// Whether `latest` and `--at` pass a backup over, which has `keys` in all. A safety backup holds a state that somebody
// has decided to discard. An empty backup before a flush would hide the one before the flush that emptied the cluster.
bool is_skipped_by_latest(const RetentionNotes& notes, uint64_t keys);
std::string only_skipped_backups_text(std::string_view newest_id);  // The error if `latest` finds nothing else.

// One backup, as the retention sees it.
struct RetainedBackup {
  std::string id;
  uint64_t wall_ms = 0;
  bool is_whole = true;  // No corruption is known, all keys were checksummed, and `latest` may choose this backup.
  RetentionNotes notes = {};
  bool has_gaps = false;  // Ranges or replicas were unavailable when it was taken.
  bool has_damaged_chunks = false;
  std::set<RangeId> missing_ranges = {};
};

// Returns how many keys have gone from the databases that have lost more than half of theirs. `caches` do not count.
uint64_t keys_lost_in_mass_deletion(const KeysByDatabase& earlier, const KeysByDatabase& later,
                                    const std::set<uint64_t>& caches);

// Returns the losses of a backup at `now_ms` that follows `previous` and has found `lost_keys` missing. The newest
// loss always stays, because nobody has had the time to notice it. Of the others the largest stay, so that a small
// database that often runs empty cannot push out a disaster.
std::vector<HeldLoss> updated_mass_deletion_holds(const RetainedBackup& previous, uint64_t lost_keys, uint64_t now_ms);

// The ids of the backups of one store that restores have asked for lately, each with the end of its hold. A restore may
// have failed after it had emptied a keyspace, or may have been a first look. Then its backup is needed again.
using RestoreSources = std::map<std::string, uint64_t>;
RestoreSources backups_held_after_restores(const BackupCatalog& catalog, const std::string& store);
// Shortens `catalog.ended` to the last kEndedKept jobs, and the older restores whose holds last beyond `now_ms`.
void forget_old_jobs(BackupCatalog& catalog, uint64_t now_ms);

// Why a backup stays whatever the schedule says, and how long.
struct BackupHold {
  // The event that followed the backup, such as a flush. Empty if it is kept only because a restore has used it.
  std::string before;
  uint64_t until_ms = 0;
};
std::optional<BackupHold> retention_hold_for(const RetainedBackup& backup, const RetainedBackup& newest,
                                             const RestoreSources& sources);

// Returns the ids of the backups to delete. `backups` has the newest first. That one stays, and so do those with a hold
// and the newest whole one without gaps. Backups with gaps never take the place of one without. Of each range that the
// newest backup lacks, the newest copy stays, even if its backup has other gaps.
std::vector<std::string> expired_backups(std::span<const RetainedBackup> backups, const BackupSchedule& schedule,
                                         const RestoreSources& sources);

template <class Io>
void fields(Io& io, HeldLoss& loss) {
  io(loss.backup, loss.keys, loss.until_ms);
}
template <class Io>
void fields(Io& io, RetentionNotes& notes) {
  io(notes.before, notes.skipped_census, notes.keys, notes.losses);
  if (io.kReads) notes.trigger = parse_backup_trigger(notes.before);
}

}  // namespace cairn::server
