#include "server/cluster/backups/backup_corruption.h"

namespace cairn::server {

NewestBackupJobs jobs_of_newest_backup(const BackupCatalog& catalog, const std::string& store) {
  using enum BackupOrder::Kind;
  NewestBackupJobs newest;
  for (const BackupCatalog::Ended& job : catalog.ended) {
    const BackupOrder& order = job.order;
    if (order.store != store || order.kind == kRestore) continue;
    if (order.kind == kCreate && job.good) newest = {&job};
    const bool names_newest = newest.creation != nullptr && order.backup == newest.creation->order.backup;
    if (order.kind == kCreate || !(order.backup.empty() || names_newest)) continue;
    if (job.good) {
      newest.failed_verification = nullptr;
    } else if (order.kind == kVerify && parse_backup_corruption(job.text)) {
      newest.failed_verification = &job;
    }
  }
  return newest;
}

}  // namespace cairn::server
