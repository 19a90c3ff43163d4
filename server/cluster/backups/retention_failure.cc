#include "server/cluster/backups/retention_failure.h"

#include <ranges>

namespace cairn::server {

const BackupCatalog::Ended* job_with_failed_retention(const BackupCatalog& catalog, const std::string& store) {
  const auto known = catalog.stores.find(store);
  if (known == catalog.stores.end()) return nullptr;
  if (known->second.schedule.keep_last == 0 && known->second.schedule.keep_for_ms == 0) return nullptr;
  for (const BackupCatalog::Ended& job : std::views::reverse(catalog.ended)) {
    if (job.order.kind != BackupOrder::Kind::kCreate || job.order.store != store) continue;
    if (!job.retention_failure.empty()) return &job;
    if (job.good) return nullptr;
  }
  return nullptr;
}

}  // namespace cairn::server
