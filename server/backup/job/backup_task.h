// One step of a backup or restore job, and the parts of the node that its worker thread may use.
#pragma once

#include <atomic>
#include <future>
#include <mutex>

#include "base/clock.h"
#include "base/executor.h"
#include "base/memory_budget.h"
#include "server/backup/store.h"
#include "server/cluster/backups/backup_catalog.h"

namespace cairn::server {
class CommandRouter;
class ConsistentCutCoordinator;
class LocalSession;
class NodeAdmin;
class SystemRowStore;
}  // namespace cairn::server

namespace cairn::server::backup {

// The parts of a node that backup jobs use. Only the clock may be used outside of `loop`.
struct NodeParts {
  NodeAdmin& admin;
  ConsistentCutCoordinator& cuts;
  SystemRowStore& shared;
  CommandRouter& router;
  Executor& loop;
  const Clock& clock;
  const config::BackupSettings& settings;
  std::function<bool()> leads;  // Tells whether this node leads the system range.
  MemoryBudget& memory;

  BackupCatalog catalog() const;  // Returns the backup catalog as this node knows it.
};

// A change of the catalog. It is applied only if the job is still at the step that has made the change.
using CatalogEdit = std::function<void(BackupCatalog&)>;

// What the worker of a restore has to report to the catalog. Thread safety: any thread.
class RestoreProgress {
 public:
  void add_range(RangeId range, Census census);
  // Says what holds the job up, for its `blocked_by`. An empty text means that the wait is over.
  void set_stall_reason(std::string reason);
  std::string stall_reason() const;
  CatalogEdit make_catalog_edit() const;  // Returns an edit that may safely be applied more than once.

 private:
  mutable std::mutex mutex_;
  std::map<RangeId, Census> ranges_;
  std::string stall_reason_;
};

// The error for a store that had backups of this cluster, and whose directory or bucket is empty now.
Error vanished_store_error(const std::string& name);

// One step of a job on a worker thread, and all that this thread shares with the range loop. The loop makes and
// destroys the task, renews its lease, and may cancel it.
// Invariant: go_on() lets the worker pass only while the lease holds, and until the lease ends no other node takes over
// the step.
struct BackupTask {
  const NodeParts& node;
  const BackupJob job;
  // Which of the job's shares (parts of the work) this node does, if the stage is divided among the nodes.
  const size_t share;
  const config::BackupSettings settings;
  const std::string cluster, data_dir;
  const uint32_t level;          // The cluster has this format level.
  const bool store_has_backups;  // The catalog says that the store has backups of this cluster.

  std::atomic<bool> called_off = false;
  std::atomic<Instant> lease_end = 0;  // Until this time no other node takes over the step.
  std::atomic<uint64_t> moved = 0, bytes = 0;
  RestoreProgress news = {};
  // RestoreClient sends its commands through this session. The session must end on the loop, as the task does.
  std::shared_ptr<LocalSession> session = {};
  MemoryReservation memory = {};

  // Waits while the task has no lease. Fails once the task is cancelled.
  Result<void> go_on() const {
    constexpr uint64_t kLookMs = 5;
    while (!called_off && node.clock.now() >= lease_end)
      (void)sleep_unless_cancelled(kLookMs, [] { return Result<void>(); });
    return called_off ? Error{ErrorCode::kInUse, "it was called off"} : Result<void>();
  }

  Result<Store> open_store(bool writes) const;

  // Runs `ask` on the loop, and waits until that has answered. The wait may end earlier, so `ask` owns what it uses.
  template <class T>
  Result<T> on_loop(std::function<void(const NodeParts&, std::function<void(Result<T>)>)> ask) const {
    const auto promise = std::make_shared<std::promise<Result<T>>>();
    auto answer = promise->get_future();
    node.loop.post([&node = node, promise, ask = std::move(ask)] {
      ask(node, [promise](Result<T> result) { promise->set_value(std::move(result)); });
    });
    CAIRN_TRY_VOID(await(answer));
    return answer.get();
  }
  Result<void> await(const auto& future) const {
    constexpr std::chrono::milliseconds kLook(50);
    while (future.wait_for(kLook) != std::future_status::ready) CAIRN_TRY_VOID(go_on());
    return {};
  }
};

// A step returns one of these three edits when it has finished.
inline CatalogEdit next_stage(BackupJob::Stage stage) {
  return [stage](BackupCatalog& catalog) {
    if (catalog.job) catalog.job->stage = stage;
  };
}
inline CatalogEdit end_of_job(const BackupTask& backup_task, Result<std::string> outcome) {
  return [outcome = std::move(outcome), now_ms = backup_task.node.clock.wall_ms()](BackupCatalog& catalog) {
    catalog.finish_job_and_start_next(outcome, now_ms);
  };
}
inline CatalogEdit end_of_share(const BackupTask& backup_task) {
  return [share = backup_task.share, moved = backup_task.moved.load(), bytes = backup_task.bytes.load(),
          news = backup_task.news.make_catalog_edit()](BackupCatalog& catalog) {
    news(catalog);
    if (catalog.job) catalog.job->mark_node_share_done(share, moved, bytes);
  };
}

// These steps of a job block their thread. If a node's part of the work fails with kUnavailable, other nodes take it
// over. Any other error ends the job.
class BackupUploader;
Result<CatalogEdit> run_backup_creation_step(BackupTask& backup_task, BackupUploader& uploader);
Result<CatalogEdit> run_backup_deletion_step(BackupTask& backup_task);
Result<CatalogEdit> run_backup_verification_step(BackupTask& backup_task);
Result<CatalogEdit> run_restore_step(BackupTask& backup_task);

inline std::string scratch_dir(const std::string& data_dir) { return data_dir + "/backup-scratch"; }

}  // namespace cairn::server::backup
