// Runs the current stage of a restore. This file has the two stages that empty keyspaces and write keys.
#include "base/text.h"
#include "server/backup/cipher.h"
#include "server/backup/job/restoration.h"
#include "server/backup/job/restore_prefixes.h"
#include "server/backup/job/store_outages.h"
#include "server/backup/restore_sink.h"
#include "server/coordination/cut/replica_coverage.h"
#include "server/resp/messages.h"

namespace cairn::server::backup {
namespace {

class RestoreWrites : Restoration {
 public:
  using Restoration::Restoration;

  Result<CatalogEdit> step() {
    CAIRN_TRY_VOID(load_metadata());
    return backup_task_.job.stage == BackupJob::Stage::kEmpty ? empty_keyspaces() : write_keys();
  }

 private:
  // A range is not written again, so its keys must outlive their leader, whatever the durability of the keyspace is. A
  // replacement must reach every replica that may take writes alone. One that missed it would apply later writes to the
  // old values, and those writes could vanish when it catches up.
  Consistency consistency_of_writes(KeyspaceId keyspace) const {
    if (!consensus::is_convergent(keyspace)) return Consistency::kQuorum;
    const bool had_keys = order_.replace && !backup_task_.job.has_created(live_.keyspace(keyspace).name);
    return had_keys && takes_minority_writes(live_, keyspace) ? Consistency::kAll : Consistency::kDefault;
  }

  // FLUSHDB drops the indexes too. It brings the epoch of the fence to each range, as the writes do.
  Result<CatalogEdit> empty_keyspaces() {
    for (const auto& [saved, name] : names_) {
      CAIRN_TRY(const KeyspaceId live, live_id(saved));
      CAIRN_TRY(const auto databases, databases_of(saved));
      client_.set_consistency(consistency_of_writes(live));
      for (const auto& [from, database] : databases) {
        if (!replaces(live, database)) continue;
        CAIRN_TRY(const std::string reply, client_.send_and_await_reply(database, {"FLUSHDB"}));
        if (reply.starts_with('-'))
          return restore_rejected_error("the keyspace {} cannot be emptied: {}", name, first_line_of(reply));
      }
    }
    client_.set_consistency(Consistency::kQuorum);
    for (const auto& [prefix, saved] : missing_rules()) {
      const uint64_t database = live_.keyspace(keyspace_of_prefix(live_, prefix)).number;
      CAIRN_TRY_VOID(delete_keys_with_prefix(client_, database, prefix));
    }
    return CatalogEdit([](BackupCatalog& catalog) {
      if (catalog.job) catalog.job->restart_after_keyspaces_emptied();
    });
  }

  Result<CatalogEdit> write_keys() {
    for (const CutPart& part : begin_own_parts()) {
      CAIRN_TRY(Census written, write_range(part));
      backup_task_.news.add_range(part.range.id, std::move(written));
      backup_task_.moved += manifest_.bytes_of_range(part.range.id);
    }
    return end_of_share(backup_task_);
  }

  // Restores one range, and returns the key counts and digests of what it wrote, by target database.
  Result<Census> write_range(const CutPart& part) {
    CAIRN_TRY(const KeyspaceId id, live_id(part.range.keyspace_id));
    CAIRN_TRY(const auto databases, databases_of(part.range.keyspace_id));
    CAIRN_TRY(const std::string run, random_bytes(12));
    const bool convergent = consensus::is_convergent(id);
    client_.set_consistency(consistency_of_writes(id));
    RestoreSink sink(client_, databases, convergent, backup_task_.level, backup_task_.node.clock,
                     "restore-" + to_hex(run));
    Census census;
    CAIRN_TRY_VOID(sink.restore_range([&]() -> Result<void> {
      CAIRN_TRY(census, reader_.read_range_into_sink(part, now_ms(), saved_, sink));
      return {};
    }));
    return census.select_and_renumber_databases(databases);
  }
};

}  // namespace

Result<CatalogEdit> run_restore_step(BackupTask& backup_task) {
  CAIRN_TRY(const Store store, outlast_outage(backup_task, [&] { return backup_task.open_store(false); }));
  const auto find_manifest = [&, &id = backup_task.job.order.backup]() -> Result<Manifest> {
    Result<Manifest> found = Manifest::read_by_id_or_latest(store, id);
    if (found || found.error().code != ErrorCode::kNotFound || !backup_task.job.restored.admitted) return found;
    return explain_missing_backup_object(store, id, found.error());
  };
  CAIRN_TRY(const Manifest manifest, outlast_outage(backup_task, find_manifest));
  switch (backup_task.job.stage) {
    case BackupJob::Stage::kOpen:
    case BackupJob::Stage::kMeasure: return check_or_measure_restore(backup_task, store, manifest);
    case BackupJob::Stage::kAdmit: return make_restored_keyspaces(backup_task, store, manifest);
    case BackupJob::Stage::kEmpty:
    case BackupJob::Stage::kCopy: return RestoreWrites(backup_task, store, manifest).step();
    case BackupJob::Stage::kProve:
    case BackupJob::Stage::kFinish: break;
  }
  return prove_or_finish_restore(backup_task, store, manifest);
}

}  // namespace cairn::server::backup
