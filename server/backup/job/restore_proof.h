// The proof of a restore: the cluster has exactly the keys that the workers have read from the backup.
#pragma once

#include "server/backup/job/backup_task.h"

namespace cairn::server::backup {

// Takes a cut, and compares its census at `now_ms` with that of the job. kCorruption: they differ. Requires: the fence
// of the job stands, so nobody writes to its databases and nothing expires there.
Result<void> prove_restore(const BackupTask& backup_task, uint64_t now_ms);

}  // namespace cairn::server::backup
