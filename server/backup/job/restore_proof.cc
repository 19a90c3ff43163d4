#include "server/backup/job/restore_proof.h"

#include "server/commands/databases.h"
#include "server/commands/import.h"
#include "server/coordination/cut/consistent_cut_coordinator.h"
#include "server/coordination/shared/system_row_store.h"
#include "server/node/node_admin.h"
#include "server/resp/messages.h"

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

constexpr uint64_t kProofPauseMs = 1000, kProofFailuresMax = 40;

Result<Cut> take_snapshot_of_fenced_keyspaces(const BackupTask& backup_task) {
  // If the replicas that answer have the right keys, the restore has written them, whatever the others have.
  const CutScope scope{.allowed_gaps = CutScope::Gaps::kAbsentReplicas, .only = backup_task.job.restored.fenced};
  CAIRN_TRY(Cut cut, backup_task.on_loop<Cut>([scope](const NodeParts& node, auto done) {
    node.cuts.take_cluster_snapshot(std::move(done), scope);
  }));
  std::erase_if(cut.parts, [&](const CutPart& part) {
    return part.range.id == kSystemRange || part.range.keyspace_id == kCursorKeyspace;
  });
  return cut;
}

Result<Census> count_and_release(const BackupTask& backup_task, const Cut& cut, uint64_t now_ms) {
  const auto count = [cut, now_ms](const NodeParts& node, auto done) {
    const auto release = [&node, id = cut.id, done](Result<Census> census) {
      node.cuts.release(id);
      done(std::move(census));
    };
    cut.parts.empty() ? release(Census()) : node.cuts.count_and_digest_snapshot_keys(cut, now_ms, release);
  };
  return backup_task.on_loop<Census>(count);
}

// Repeats `attempt`, which needs all ranges, for a while. The job shows `what` and the error meanwhile.
template <class Attempt>
auto outlast_unavailable_ranges(BackupTask& backup_task, const std::string& what, const Attempt& attempt)
    -> decltype(attempt()) {
  for (uint64_t failures = 1;; ++failures) {
    auto result = attempt();
    backup_task.news.set_stall_reason(result ? "" : what + ": " + result.error().message);
    if (result) return result;
    if (failures == kProofFailuresMax) return with_context(result.error(), what);
    CAIRN_TRY_VOID(sleep_unless_cancelled(kProofPauseMs, [&] { return backup_task.go_on(); }));
  }
}

Result<Proof> compare_cluster_keys_to_backup(const BackupTask& backup_task, uint64_t now_ms) {
  const BackupJob::Restored& restored = backup_task.job.restored;
  CAIRN_TRY(const Cut cut, take_snapshot_of_fenced_keyspaces(backup_task));
  CAIRN_TRY(const Census counted, count_and_release(backup_task, cut, now_ms));
  CAIRN_TRY(const Directory directory,
            backup_task.on_loop<Directory>([](const NodeParts& node, auto done) { done(node.admin.directory()); }));
  std::map<uint64_t, uint64_t> fenced;
  for (const uint64_t database : restored.can_be_undone ? restored.targets : restored.fenced)
    fenced[database] = database;
  Census found = counted.select_and_renumber_databases(fenced), expected = restored.census;
  for (const CutPart& part : cut.parts) {
    exclude_expiring_keys(found, part, directory);
    exclude_expiring_keys(expected, part, directory);
  }
  return Proof{found.describe_difference_from(expected), std::ranges::any_of(cut.parts, &CutPart::convergent)};
}

}  // namespace

Result<void> verify_restored_keys(BackupTask& backup_task, uint64_t now_ms) {
  constexpr uint64_t kHealingTriesMax = 15;
  for (uint64_t healing_tries = 1;; ++healing_tries) {
    CAIRN_TRY(const Proof proof, outlast_unavailable_ranges(backup_task, "the restored keys cannot be counted", [&] {
                return compare_cluster_keys_to_backup(backup_task, now_ms);
              }));
    if (proof.difference.empty()) return {};
    if (!proof.may_heal || healing_tries == kHealingTriesMax)
      return Error{ErrorCode::kCorruption, "the cluster does not have the keys of the backup: " + proof.difference};
    CAIRN_TRY_VOID(sleep_unless_cancelled(kProofPauseMs, [&] { return backup_task.go_on(); }));
  }
}

// CAIRN.IMPORT FOLLOW commits its row and then looks for a fence, so at least one of the two sees the other.
Result<void> check_no_import_behind_fence(BackupTask& backup_task) {
  const auto read_current = [](const NodeParts& node, auto done) {
    node.shared.refresh_keyspaces([&node, done](std::string_view reply) {
      if (reply.starts_with('-')) return done(Error{ErrorCode::kUnavailable, std::string(first_line_of(reply))});
      done(node.admin.directory());
    });
  };
  CAIRN_TRY(const Directory live, outlast_unavailable_ranges(backup_task, "the imports cannot be listed", [&] {
              return backup_task.on_loop<Directory>(read_current);
            }));
  const std::string_view row = live.shared(static_cast<char>(ClusterWideValues::Name::kImports)).bytes;
  for (const auto& [keyspace, id] : decode_imports(row)) {
    if (!live.keyspaces().contains(keyspace)) continue;
    const KeyspaceRecord& record = live.keyspace(keyspace);
    if (std::ranges::count(backup_task.job.restored.fenced, record.number) == 0) continue;
    return Error{ErrorCode::kInUse, "the keyspace " + (is_default(keyspace) ? "default" : record.name) +
                                        " follows an import; `cairnd import --abort` ends that"};
  }
  return {};
}

Result<void> store_fence_in_ranges(BackupTask& backup_task) {
  CAIRN_TRY(const Cut cut, outlast_unavailable_ranges(backup_task, "the keyspaces cannot be closed",
                                                      [&] { return take_snapshot_of_fenced_keyspaces(backup_task); }));
  backup_task.node.loop.post([&node = backup_task.node, id = cut.id] { node.cuts.release(id); });
  return {};
}

Result<void> mark_end_of_load(BackupTask& backup_task) {
  if (!backup_task.job.restored.is_hidden) return {};
  const auto mark = [id = backup_task.job.restore_write_fence().import](const NodeParts& node, auto done) {
    node.shared.store_fence(id, [done](std::string_view reply) {
      if (reply.starts_with('-')) return done(Error{ErrorCode::kUnavailable, std::string(first_line_of(reply))});
      done(true);
    });
  };
  CAIRN_TRY_VOID(outlast_unavailable_ranges(backup_task, "the end of the writes cannot be recorded",
                                            [&] { return backup_task.on_loop<bool>(mark); }));
  return {};
}

Result<uint64_t> count_keys_in_targets(BackupTask& backup_task) {
  CAIRN_TRY(const Census counted,
            outlast_unavailable_ranges(backup_task, "the present keys cannot be counted", [&]() -> Result<Census> {
              CAIRN_TRY(const Cut cut, take_snapshot_of_fenced_keyspaces(backup_task));
              return count_and_release(backup_task, cut, cut.wall_ms);
            }));
  std::map<uint64_t, uint64_t> targets;
  for (const uint64_t database : backup_task.job.restored.targets) targets[database] = database;
  return counted.select_and_renumber_databases(targets).total_keys();
}

}  // namespace cairn::server::backup
