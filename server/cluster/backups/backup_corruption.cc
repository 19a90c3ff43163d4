#include "server/cluster/backups/backup_corruption.h"

namespace cairn::server {

NewestBackupJobs jobs_of_newest_backup(const BackupCatalog& catalog, const std::string& store) {
  using enum BackupOrder::Kind;
  NewestBackupJobs newest;
  for (const BackupCatalog::Ended& job : catalog.ended) {
    const BackupOrder& order = job.order;
    if (order.store != store) continue;
    if (order.kind == kCreate) {
      if (job.good) newest = {&job};
      continue;
    }
    const auto concerns = [&](const BackupCatalog::Ended* other) {
      return other == nullptr || order.backup.empty() || other->order.backup.empty() ||
             order.backup == other->order.backup;
    };
    if (!concerns(newest.creation)) continue;
    if (!job.good) {
      if (order.kind != kDelete && parse_backup_corruption(job.text)) newest.failed_reading = &job;
    } else if (order.kind != kRestore) {  // A restore may read only a part of the backup.
      if (concerns(newest.failed_reading)) newest.failed_reading = nullptr;
      if (order.kind == kDelete) newest.creation = nullptr;
    }
  }
  return newest;
}

}  // namespace cairn::server
