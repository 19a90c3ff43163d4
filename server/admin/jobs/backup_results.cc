#include "server/admin/jobs/backup_results.h"

#include <fmt/format.h>

#include <array>

#include "server/cluster/backups/backup_catalog.h"

namespace cairn::server {
namespace {

std::string backup_order_title(const BackupOrder& order) {
  if (order.kind == BackupOrder::Kind::kCreate)
    return fmt::format("backup to the store {}{}", order.store, order.before.empty() ? "" : ", before " + order.before);
  constexpr std::array kNouns{"", "verification", "deletion", "restore"};
  return fmt::format("{} of {}{} in the store {}{}", kNouns.at(static_cast<size_t>(order.kind)),
                     order.keyspace.empty() ? "" : fmt::format("keyspace {} from ", order.keyspace),
                     order.backup.empty() ? "the latest backup" : "backup " + order.backup, order.store,
                     order.as.empty() ? "" : ", as " + order.as);
}

}  // namespace

std::string backup_job_title(const BackupCatalog& catalog, uint64_t serial) {
  if (catalog.job && catalog.job->serial == serial)
    return (catalog.job->is_being_undone() ? "undoing the " : "") + backup_order_title(catalog.job->ordered());
  const BackupCatalog::Ended* ended = catalog.find_ended_job(serial);
  return ended != nullptr ? backup_order_title(ended->order) : "";
}

}  // namespace cairn::server
