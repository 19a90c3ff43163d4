// The proof of a restore: the cluster has exactly the keys that the workers have read from the backup.
#pragma once

#include "server/backup/job/backup_task.h"

namespace cairn::server::backup {

// Takes a snapshot of the cluster, and compares its key counts and digests at `now_ms` with those that the restore has
// read. Fails with kCorruption if they differ. Requires: the restored databases are still closed to other writers and
// to expiry.
Result<void> verify_restored_keys(BackupTask& backup_task, uint64_t now_ms);

}  // namespace cairn::server::backup
