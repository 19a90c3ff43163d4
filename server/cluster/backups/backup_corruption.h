// Finds out from the results of the last jobs whether a store's newest backup is corrupt. The store itself has marks of
// corruption, but the status must not wait for a store. Pure.
#pragma once

#include <string>

#include "server/cluster/backups/backup_catalog.h"

namespace cairn::server {

// The catalog keeps both jobs, however many others have ended since.
struct NewestBackupJobs {
  // Null: it is unknown, as after the deletion of the newest backup. Then any backup may be the newest.
  const BackupCatalog::Ended* creation = nullptr;
  // The verification or restore that has found it corrupt, if there is one.
  const BackupCatalog::Ended* failed_reading = nullptr;

  std::string corruption() const { return failed_reading != nullptr ? failed_reading->text : ""; }
};
NewestBackupJobs jobs_of_newest_backup(const BackupCatalog& catalog, const std::string& store);

}  // namespace cairn::server
