// The stages that let a restore end in the old data: one hides the keyspaces, and one removes what was written.
#include "server/backup/job/restoration.h"
#include "server/backup/job/restore_proof.h"
#include "server/cluster/backups/restore_conflicts.h"
#include "server/node/node_admin.h"
#include "server/resp/messages.h"

namespace cairn::server::backup {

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
  return CatalogEdit([now_ms = backup_task.node.clock.wall_ms()](BackupCatalog& catalog) {
    if (!catalog.job) return;
    catalog.job->order.replace ? catalog.job->restart_after_keyspaces_emptied() : catalog.finish_undo({}, now_ms);
  });
}

}  // namespace cairn::server::backup
