// What the leader of a backup does for the retention: it looks for a loss of keys, and deletes older backups.
#pragma once

#include "server/backup/job/backup_task.h"
#include "server/backup/manifest.h"

namespace cairn::server::backup {

// Returns the initial retention notes for a backup of this snapshot. They say whether counting its keys is skipped.
RetentionNotes initial_retention_notes(BackupTask& backup_task, const Store& store, const Cut& cut);
// Compares the key counts of a complete manifest with the previous backup, and records large drops in its notes.
Result<void> record_key_count_drops(const BackupTask& backup_task, const Store& store, Manifest& manifest);

struct Cleared {
  uint64_t deleted = 0;  // The number of older backups that were deleted.
  bool swept = false;
  std::string failure = {};  // Why something stays that should have been deleted, or empty.
};
// Deletes the backups that no retention rule keeps, and from time to time removes unreferenced chunks.
Cleared apply_retention(const BackupTask& backup_task, const Store& store, const std::string& newest);
// Returns what the result of a backup job says about the retention. It is empty or begins with a semicolon.
std::string describe_retention(const Cleared& cleared);
Result<void> remove_backup_manifest(const Store& store, const std::string& id);

}  // namespace cairn::server::backup
