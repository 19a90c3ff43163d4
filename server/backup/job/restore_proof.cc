#include "server/backup/job/restore_proof.h"

#include "server/commands/databases.h"
#include "server/coordination/cut/consistent_cut_coordinator.h"
#include "server/node/node_admin.h"

namespace cairn::server::backup {
namespace {

struct Proof {
  std::string difference;  // empty: there is none
  bool may_heal = false;   // Hints or anti-entropy may still bring writes to a convergent range.
};

// The fence cannot keep the clock from deleting the expiring keys of a convergent keyspace, or the series of a keyspace
// with a retention.
void exclude_expiring_keys(Census& census, const CutPart& part, const Directory& directory) {
  const uint64_t first = part.range.number, end = first + (has_databases(part.range) ? kDatabases : 1);
  for (uint64_t database = first; database < end; ++database) {
    if (part.convergent()) census.tallies.erase({database, Census::KeyClass::kExpiring});
    if (directory.keyspace(part.range.keyspace_id).retention_ms != 0)
      census.tallies.erase({database, Census::KeyClass::kSeries});
  }
}

Result<Proof> compare_cluster_keys_to_backup(const BackupTask& backup_task, uint64_t now_ms) {
  const BackupJob::Restored& restored = backup_task.job.restored;
  // If the replicas that answer have the right keys, the restore has written them, whatever the others have.
  const CutScope scope{.allowed_gaps = CutScope::Gaps::kAbsentReplicas, .only = restored.fenced};
  CAIRN_TRY(Cut cut, backup_task.on_loop<Cut>([scope](const NodeParts& node, auto done) {
    node.cuts.take_cluster_snapshot(std::move(done), scope);
  }));
  std::erase_if(cut.parts, [&](const CutPart& part) {
    return part.range.id == kSystemRange || part.range.keyspace_id == kCursorKeyspace;
  });
  const auto count = [cut, now_ms](const NodeParts& node, auto done) {
    const auto release = [&node, id = cut.id, done](Result<Census> census) {
      node.cuts.release(id);
      done(std::move(census));
    };
    cut.parts.empty() ? release(Census()) : node.cuts.count_and_digest_snapshot_keys(cut, now_ms, release);
  };
  CAIRN_TRY(const Census counted, backup_task.on_loop<Census>(count));
  CAIRN_TRY(const Directory directory,
            backup_task.on_loop<Directory>([](const NodeParts& node, auto done) { done(node.admin.directory()); }));
  std::map<uint64_t, uint64_t> fenced;
  for (const uint64_t database : restored.fenced) fenced[database] = database;
  Census found = counted.select_and_renumber_databases(fenced), expected = restored.census;
  for (const CutPart& part : cut.parts) {
    exclude_expiring_keys(found, part, directory);
    exclude_expiring_keys(expected, part, directory);
  }
  return Proof{found.describe_difference_from(expected), std::ranges::any_of(cut.parts, &CutPart::convergent)};
}

}  // namespace

Result<void> verify_restored_keys(BackupTask& backup_task, uint64_t now_ms) {
  constexpr uint64_t kPauseMs = 1000, kFailuresMax = 40, kHealingTriesMax = 15;
  for (uint64_t failures = 0, healing_tries = 0;;) {
    const Result<Proof> proof = compare_cluster_keys_to_backup(backup_task, now_ms);
    backup_task.news.set_stall_reason(proof ? "" : "the restored keys cannot be counted: " + proof.error().message);
    if (proof && proof->difference.empty()) return {};
    if (proof && (!proof->may_heal || ++healing_tries == kHealingTriesMax))
      return Error{ErrorCode::kCorruption, "the cluster does not have the keys of the backup: " + proof->difference};
    if (!proof && ++failures == kFailuresMax) return with_context(proof.error(), "the keys cannot be counted");
    CAIRN_TRY_VOID(sleep_unless_cancelled(kPauseMs, [&] { return backup_task.go_on(); }));
  }
}

}  // namespace cairn::server::backup
