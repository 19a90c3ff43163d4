#include "server/backup/job/backup_task.h"

#include <fmt/format.h>

namespace cairn::server::backup {

void RestoreProgress::add_range(RangeId range, Census census) {
  const std::scoped_lock lock(mutex_);
  ranges_[range] = std::move(census);
}

void RestoreProgress::set_stall_reason(std::string reason) {
  const std::scoped_lock lock(mutex_);
  stall_reason_ = std::move(reason);
}

std::string RestoreProgress::stall_reason() const {
  const std::scoped_lock lock(mutex_);
  return stall_reason_;
}

CatalogEdit RestoreProgress::make_catalog_edit() const {
  const std::scoped_lock lock(mutex_);
  return [ranges = ranges_](BackupCatalog& catalog) {
    if (!catalog.job) return;
    for (const auto& [range, census] : ranges) catalog.job->record_restored_range(range, census);
  };
}

Error vanished_store_error(const std::string& name) {
  return {
      ErrorCode::kIoError,
      fmt::format("the store {} had backups, and its place is empty now. Is its share mounted? To begin a new store "
                  "there, give it another name in backup.stores",
                  name)};
}

Result<Store> BackupTask::open_store(bool writes) const {
  CAIRN_TRY(const config::NamedStore named, find_store(settings, job.order.store));
  const bool may_begin = job.stage == BackupJob::Stage::kOpen && !store_has_backups;
  Result<Store> store = Store::open(
      named, settings, writes ? cluster : "", node.clock, [this] { return go_on(); },
      may_begin ? Store::IfEmpty::kBegin : Store::IfEmpty::kFail);
  if (!store && store.error().code == ErrorCode::kNotFound && store_has_backups)
    return vanished_store_error(named.name);
  return store;
}

}  // namespace cairn::server::backup
