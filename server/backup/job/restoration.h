// What the stages of a restore share: the metadata of the backup and of the cluster, and how they map to each other.
#pragma once

#include <fmt/format.h>

#include "server/backup/job/restore_client.h"
#include "server/backup/reading.h"
#include "server/cluster/state/directory.h"
#include "server/cluster/wire/requests.h"

namespace cairn::server::backup {

inline constexpr uint64_t kGrantLookMs = 100, kGrantTries = 300;
inline constexpr std::string_view kJobInDoubt = "TRYAGAIN this node cannot tell whether the job goes on";

using RestoredNames = std::map<KeyspaceId, std::string>;  // Maps each restored keyspace of a backup to its new name.

template <class... Args>
Error restore_rejected_error(fmt::format_string<Args...> format, Args&&... args) {
  return {ErrorCode::kInvalidArgument, fmt::format(format, std::forward<Args>(args)...)};
}

// Keeps a leader that was paused from changing the system range after its job has ended. Requires: the directory is
// current.
bool is_job_step_still_pending(const NodeParts& node, const BackupJob& job);
// Explains why an object of the backup `id` is missing. If the store lists other backups but not this one, it was
// deleted, and waiting would not help.
Error explain_missing_backup_object(const Store& store, const std::string& id, Error not_found);
std::vector<KeyspaceGap> gaps_of_keyspaces(const RestoredNames& names, const Manifest& manifest);

// The base of the class of each stage. An object lives for one step. Thread safety: on the thread of the BackupTask.
class Restoration {
 public:
  Restoration(BackupTask& backup_task, const Store& store, const Manifest& manifest);

 protected:
  using Ask = std::function<void(const NodeParts&, std::function<void(std::string)>)>;

  Result<void> load_metadata();  // Call this first.
  // An undo reads the safety backup, and writes each of its databases to the one with the same number.
  bool is_undo() const { return backup_task_.job.is_being_undone(); }
  bool is_whole_backup() const { return order_.keyspace.empty() && !is_undo(); }
  const std::string& name_of(KeyspaceId saved) const { return names_.at(saved); }
  // All workers and the final verification use this time, so that they skip the same expired keys.
  uint64_t now_ms() const { return std::max(backup_task_.job.began_ms, manifest_.cut.wall_ms); }
  Result<void> look();  // Updates `live_`.
  // Returns the record for creating the keyspace. Its prefix rules are left out, and added one by one later.
  KeyspaceRecord record_for(KeyspaceId id) const;
  // Maps the backup's database numbers to the cluster's. Requires: the keyspace exists in the cluster.
  Result<std::map<uint64_t, uint64_t>> databases_of(KeyspaceId saved) const;
  // Returns the cluster's id for a saved keyspace. Until that is created, it is the id of the keyspace that occupies
  // its place (its "stand-in").
  Result<KeyspaceId> live_id(KeyspaceId saved) const;
  // Whether the restore may remove conflicting keyspaces and keys.
  bool may_remove_conflicts() const { return order_.as.empty(); }
  bool is_admitted() const { return backup_task_.job.restored.admitted; }
  uint64_t own_fence() const;
  std::optional<KeyspaceId> stand_in(KeyspaceId saved) const;
  // Whether the saved keyspace will replace one that occupies its place. Without --replace, that one must hold nothing
  // that would be lost.
  Result<bool> displaces_stand_in(KeyspaceId saved);
  // The databases of a saved `default` may be other keyspaces in this cluster. Those are never replaced.
  bool replaces(KeyspaceId live, uint64_t database) const;
  // Returns the prefixes whose rules the restore has still to make, each with its saved keyspace. A rule may refine a
  // shorter one, which comes first.
  std::map<std::string, KeyspaceId> missing_rules() const;
  // The prefix of the result is empty if the keyspace has no such rule.
  PrefixRule live_rule(KeyspaceId saved, const std::string& prefix) const;
  // Fails with kInUse if keys with the prefix ("strays") exist in the keyspace that owns it now. A new rule moves no
  // keys, so it would hide them.
  Result<void> check_prefix_free(const std::string& prefix, KeyspaceId saved) const;
  bool removes_strays() const { return may_remove_conflicts() && backup_task_.job.must_save_first(); }
  Result<std::vector<NodeId>> reachable_nodes() const;
  // The safety backup would fail without a replica too, but only after the keyspaces have been read-only for a minute.
  Result<void> check_replicas_for_safety_backup(const std::vector<uint64_t>& databases) const;
  Result<void> check_grant(const Request& request) const;
  std::vector<CutPart> chosen_parts() const;
  // Returns the ranges that this node has still to write, and makes their size the total of its progress.
  std::vector<CutPart> begin_own_parts();
  // Repeats a request until the cluster's metadata shows its effect, because replies can be lost.
  Result<void> request_until_visible(const std::string& what, const std::function<bool()>& shows, const Ask& ask);
  static Ask asking(const Request& request);
  // Returns the settings of the saved `default` that are valid for the cluster's `default`.
  KeyspaceRecord saved_default_settings() const;

  BackupTask& backup_task_;
  const BackupOrder& order_ = backup_task_.job.order;
  const Store& store_;
  const Manifest& manifest_;
  BackupReader reader_;
  RestoreClient client_{backup_task_};
  Directory saved_, live_;
  RestoredNames names_;

 private:
  Result<std::string> get_chunk(const std::string& name);
  Result<void> choose();
  bool is_written_by_undo(uint64_t database) const;
};

// A range is not written again, so its keys must outlive their leader, whatever the durability of the keyspace is.
Consistency consistency_of_restore(const BackupJob& job, const Directory& live, KeyspaceId keyspace);

Result<CatalogEdit> check_or_measure_restore(BackupTask& backup_task, const Store& store, const Manifest& manifest);
Result<CatalogEdit> make_restored_keyspaces(BackupTask& backup_task, const Store& store, const Manifest& manifest);
Result<CatalogEdit> prove_or_finish_restore(BackupTask& backup_task, const Store& store, const Manifest& manifest);

}  // namespace cairn::server::backup
