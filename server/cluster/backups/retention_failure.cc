#include "server/cluster/backups/retention_failure.h"

#include <ranges>

namespace cairn::server {

const BackupCatalog::Ended* job_with_failed_retention(const BackupCatalog& catalog, const std::string& store) {
  const auto known = catalog.stores.find(store);
  if (known == catalog.stores.end()) return nullptr;
  if (known->second.schedule.keep_last == 0 && known->second.schedule.keep_for_ms == 0) return nullptr;
  for (const BackupCatalog::Ended& job : std::views::reverse(catalog.ended)) {
    if (job.order.kind != BackupOrder::Kind::kCreate || job.order.store != store) continue;
    if (!retention_failure_of(job).empty()) return &job;
    if (job.good) return nullptr;
  }
  return nullptr;
}

std::string_view retention_failure_of(const BackupCatalog::Ended& job) {
  const size_t at = job.text.find(kRetentionFailureText);
  if (at == std::string::npos) return {};
  return std::string_view(job.text).substr(at + kRetentionFailureText.size());
}

}  // namespace cairn::server
