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

// The store itself has marks of corruption, but the status must not wait for a store. So this replays the catalog's
// results, oldest first. A result has only its text to tell corruption from a store that did not answer.
std::string corruption_of_newest_backup(const BackupCatalog& catalog, const std::string& store) {
  std::string newest, corruption;
  for (const BackupCatalog::Ended& ended : catalog.ended) {
    const BackupOrder& order = ended.order;
    if (order.store != store || order.kind == BackupOrder::Kind::kRestore) continue;
    const bool is_of_newest = order.backup.empty() || order.backup == newest;
    if (order.kind == BackupOrder::Kind::kCreate) {
      if (!ended.good) continue;
      newest = order.backup;
      corruption.clear();
    } else if (is_of_newest && ended.good) {
      corruption.clear();
    } else if (is_of_newest && order.kind == BackupOrder::Kind::kVerify &&
               (ended.text.contains("corrupt") || ended.text.contains("does not read as it was written"))) {
      corruption = ended.text;
    }
  }
  return corruption;
}

}  // namespace cairn::server
