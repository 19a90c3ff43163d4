// Runs the current stage of a restore. This file has the stages that hide and empty keyspaces, and write keys.
#include "base/text.h"
#include "server/backup/cipher.h"
#include "server/backup/job/restoration.h"
#include "server/backup/job/restore_prefixes.h"
#include "server/backup/job/restore_proof.h"
#include "server/backup/job/store_outages.h"
#include "server/backup/restore_sink.h"
#include "server/node/node_admin.h"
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
  Consistency consistency_of_writes(KeyspaceId keyspace) const {
    return consistency_of_restore(backup_task_.job, live_, keyspace);
  }

  // The rules that the restore has made stay, so the keys that it has deleted for them go back through those rules.
  RestoreSink::Route route_in_undo(KeyspaceId selected, const transfer::Key& key) const {
    const BackupJob& job = backup_task_.job;
    const auto begins_key = [&](const std::string& prefix) { return key.name.starts_with(prefix); };
    const bool has_prefix =
        key.database == live_.keyspace(selected).number && std::ranges::any_of(job.replacement.prefixes, begins_key);
    if (!has_prefix && std::ranges::count(job.restored.targets, key.database) == 0) return RestoreSink::Route::kSkip;
    return consensus::is_convergent(has_prefix ? keyspace_of_key(live_, selected, key.name) : selected)
               ? RestoreSink::Route::kConvergent
               : RestoreSink::Route::kLeader;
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
    RestoreSink sink(client_, databases, convergent, backup_task_.node.clock, "restore-" + to_hex(run));
    if (is_undo()) sink.route_keys_by([this, id](const transfer::Key& key) { return route_in_undo(id, key); });
    if (is_undo()) sink.skip_keys_that_do_not_fit();
    CAIRN_TRY(Census census, reader_.read_range_into_sink(part, now_ms(), saved_, sink));
    CAIRN_TRY_VOID(sink.finish_range());
    census.merge_from(sink.skipped_keys());
    return census.select_and_renumber_databases(databases);
  }
};

// The stage runs twice. The first run hides the keyspaces, and the second one stores that fence in their ranges.
Result<CatalogEdit> hide_restored_keyspaces(BackupTask& backup_task) {
  const BackupJob& job = backup_task.job;
  if (job.restored.is_hidden) {
    CAIRN_TRY_VOID(store_fence_in_ranges(backup_task));
    return CatalogEdit([](BackupCatalog& catalog) {
      if (catalog.job) catalog.job->begin_writing();
    });
  }
  // Without a safety backup, an undo would delete what a client has written between the first check and the fence.
  if (!job.order.replace) {
    CAIRN_TRY(const uint64_t keys, count_keys_in_targets(backup_task));
    if (keys != 0)
      return restore_rejected_error("a client has just written to a keyspace of the backup. Give --replace");
  }
  return CatalogEdit([](BackupCatalog& catalog) {
    if (catalog.job) catalog.job->hide_databases();
  });
}

// This step needs no store, whose loss may be the reason for the undo.
Result<CatalogEdit> empty_keyspaces_for_undo(BackupTask& backup_task) {
  CAIRN_TRY(const Directory live,
            backup_task.on_loop<Directory>([](const NodeParts& node, auto done) { done(node.admin.directory()); }));
  RestoreClient client(backup_task);
  for (const uint64_t database : backup_task.job.restored.targets) {
    const std::optional<KeyspaceId> keyspace = keyspace_of_database(live, database);
    if (!keyspace) continue;
    client.set_consistency(consistency_of_restore(backup_task.job, live, *keyspace));
    CAIRN_TRY(const std::string reply, client.send_and_await_reply(database, {"FLUSHDB"}));
    if (reply.starts_with('-'))
      return restore_rejected_error("database {} cannot be emptied: {}", database, first_line_of(reply));
  }
  if (!backup_task.job.order.replace) CAIRN_TRY_VOID(mark_end_of_load(backup_task));
  return CatalogEdit([now_ms = backup_task.node.clock.wall_ms()](BackupCatalog& catalog) {
    if (!catalog.job) return;
    catalog.job->order.replace ? catalog.job->restart_after_keyspaces_emptied() : catalog.finish_undo({}, now_ms);
  });
}

}  // namespace

Result<CatalogEdit> run_restore_step(BackupTask& backup_task) {
  if (const BackupJob::Restored& restored = backup_task.job.restored; restored.can_be_undone && !restored.is_hidden)
    CAIRN_TRY_VOID(check_no_import_behind_fence(backup_task));
  if (backup_task.job.stage == BackupJob::Stage::kHide) return hide_restored_keyspaces(backup_task);
  if (backup_task.job.is_being_undone()) {
    if (backup_task.job.stage == BackupJob::Stage::kEmpty) return empty_keyspaces_for_undo(backup_task);
    if (backup_task.job.stage == BackupJob::Stage::kAdmit) return next_stage(BackupJob::Stage::kCopy);
  }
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
    case BackupJob::Stage::kHide:
    case BackupJob::Stage::kProve:
    case BackupJob::Stage::kFinish: break;
  }
  return prove_or_finish_restore(backup_task, store, manifest);
}

}  // namespace cairn::server::backup
