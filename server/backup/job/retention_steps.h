// What the leader of a backup does for the retention: it looks for a loss of keys, and deletes older backups.
#pragma once

#include "server/backup/job/backup_task.h"
#include "server/backup/manifest.h"

namespace cairn::server::backup {

// Returns the notes with which a backup of this cut begins. They say whether its census is skipped.
RetentionNotes first_notes(BackupTask& backup_task, const Store& store, const Cut& cut);
// Compares a manifest that has all its ranges with the backup before it, and puts the losses into its notes.
Result<void> note_losses(const BackupTask& backup_task, const Store& store, Manifest& manifest);

struct Cleared {
  uint64_t deleted = 0;  // So many older backups have gone.
  bool swept = false;
};
// Deletes the backups that nothing keeps any longer, and sweeps if that is due.
Result<Cleared> apply_retention(const BackupTask& backup_task, const Store& store, const std::string& newest);
Result<void> remove_backup(const Store& store, const std::string& id);

}  // namespace cairn::server::backup
