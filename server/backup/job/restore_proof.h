// The proof of a restore: the cluster has exactly the keys that the workers have read from the backup.
#pragma once

#include "server/backup/job/backup_task.h"

namespace cairn::server::backup {

// Takes a snapshot of the cluster, and compares its key counts and digests at `now_ms` with those that the restore has
// read. Fails with kCorruption if they differ. Requires: the restored databases are still closed to other writers and
// to expiry.
Result<void> verify_restored_keys(BackupTask& backup_task, uint64_t now_ms);

// Fails if an import has taken a keyspace between the first check of the restore and its fence. The fence would hide
// that import, whose undo would later delete the restored keys. Requires: the fence is up.
Result<void> check_no_import_behind_fence(BackupTask& backup_task);
// Takes a snapshot of the fenced keyspaces, whose only purpose is that each range stores the fence index.
Result<void> store_fence_in_ranges(BackupTask& backup_task);
// Lets a recovery tell which ranges have all that the restore or its undo has written. Requires: the writes are over.
Result<void> mark_end_of_load(BackupTask& backup_task);
// Counts the keys that the databases of the restore have behind its fence.
Result<uint64_t> count_keys_in_targets(BackupTask& backup_task);

}  // namespace cairn::server::backup
