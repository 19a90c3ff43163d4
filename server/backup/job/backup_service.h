// Does this node's part of the job in the backup catalog, and begins the jobs that schedules ask for
// (docs/design/backups.md#the-backup-job).
#pragma once

#include "server/backup/backup_uploader.h"
#include "server/backup/catalog.h"
#include "server/backup/job/backup_task.h"
#include "server/call/peers.h"

namespace cairn::server {
class BackgroundPool;
class FlushGuard;
}  // namespace cairn::server

namespace cairn::server::backup {

// Watches the BackupCatalog in the system range. When the backup or restore job there has a step
// for this node, it runs the step as a BackupTask on a worker thread, and writes the outcome back. On the leader of
// the system range it also renews the lease of the job's cut (a cluster-wide snapshot), and takes work away from nodes
// that have gone silent. Invariants: a node runs at most one task at a time. An outcome changes the catalog only if the
// job still waits for that step. Thread safety: on the range loop.
class BackupService final : public SaveCommands {
 public:
  explicit BackupService(NodeParts node);
  ~BackupService() override;
  void stop();  // Cancels the running task, and waits for the worker threads. Requires: the loop has ended.

  // Begins a job. Errors: kInUse if another job runs, kInvalidArgument if there is no such store, and otherwise
  // kUnavailable.
  void start_job(BackupOrder order, std::function<void(Result<uint64_t> serial)> done);
  // Applies `change` to the store's current schedule, atomically. It may be called more than once.
  void change_schedule(const std::string& store, std::function<void(BackupSchedule&)> change,
                       std::function<void(Result<void>)> done);
  // Lists the backups of a store. `done` may run on any thread.
  void list_backups_in_store(const std::string& store, std::function<void(Result<std::vector<Summary>>)> done);
  FlushGuard& flush_guard() const;

  // SaveCommands
  bool has_store() const override { return !node_.settings.stores.empty(); }
  void save(bool waits, ReplyDone done) override;
  uint64_t last_save_ms() const override { return catalog_.good_ms(); }

 private:
  BackgroundPool& get_or_create_thread_pool();
  void commit_catalog_change(std::function<Result<void>(BackupCatalog&)> edit, std::function<void(Result<void>)> done);
  void reload_catalog_if_changed();
  void advance_jobs_and_schedules();
  void coordinate_job_as_leader();
  void advance_local_task();
  void start_local_task(size_t share);
  void commit_edit_if_step_pending(
      const BackupJob& at, std::optional<size_t> share, CatalogEdit edit, std::function<void()> written = [] {});

  const NodeParts node_;
  BackupCatalog catalog_;
  uint64_t moved_ms_ = 0;  // When the last key move has ended.
  uint64_t catalog_hash_ = 0;
  TimerId timer_ = 0;
  bool writing_ = false;
  std::unique_ptr<BackupTask> backup_task_;  // Null while this node has no step to do.
  CatalogEdit outcome_;                      // The result of `backup_task_`. It is null while the task still runs.
  Instant told_at_ = 0, kept_at_ = 0;
  uint64_t kept_cut_ = 0;
  std::map<NodeId, Instant> silent_since_;
  std::multimap<uint64_t, ReplyDone> savers_;  // The SAVE commands that wait, by the serial number of their job.
  BackupUploader uploader_;
  std::atomic<bool> stopped_ = false;
  std::unique_ptr<BackgroundPool> threads_;  // The worker threads are made when they are first needed.
};

}  // namespace cairn::server::backup
