// Finds out from the results of the last jobs whether a store's newest backup is corrupt. The store itself has marks of
// corruption, but the status must not wait for a store. Pure.
#pragma once

#include <string>

#include "server/cluster/backups/backup_catalog.h"

namespace cairn::server {

// The catalog keeps both jobs, however many others have ended since.
struct NewestBackupJobs {
  const BackupCatalog::Ended* creation = nullptr;
  const BackupCatalog::Ended* failed_verification = nullptr;  // Null: the backup is not known to be corrupt.

  std::string corruption() const { return failed_verification != nullptr ? failed_verification->text : ""; }
};
NewestBackupJobs jobs_of_newest_backup(const BackupCatalog& catalog, const std::string& store);

}  // namespace cairn::server
