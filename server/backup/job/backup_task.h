// One step of a job, as the thread that does it sees its node.
#pragma once

#include <atomic>
#include <future>
#include <mutex>

#include "base/clock.h"
#include "base/executor.h"
#include "server/backup/store.h"
#include "server/cluster/backups/backup_catalog.h"

namespace cairn::server {
class CommandRouter;
class CutCoordinator;
class LocalSession;
class NodeAdmin;
class SharedRows;
}  // namespace cairn::server

namespace cairn::server::backup {

// All of them are used on `loop` only, but for the clock.
struct NodeParts {
  NodeAdmin& admin;
  CutCoordinator& cuts;
  SharedRows& shared;
  CommandRouter& router;
  Executor& loop;
  const Clock& clock;
  const config::BackupSettings& settings;
  std::function<bool()> leads;  // group 0

  BackupCatalog catalog() const;  // as this node has it; backups.cc
};

using CatalogEdit = std::function<void(BackupCatalog&)>;  // The job is still at the step.

// What the worker of a restore has to tell the book. Thread safety: any thread.
class RestoreProgress {
 public:
  void add_range(RangeId range, Census census);
  void set_trouble(std::string trouble);  // empty: it is over
  CatalogEdit edit() const;               // may be applied more than once

 private:
  mutable std::mutex mutex_;
  std::map<RangeId, Census> ranges_;
  std::optional<std::string> trouble_;  // none: there has never been any
};

// The error for a store that had backups of this cluster, and whose place is empty now.
Error vanished_store(const std::string& name);

struct BackupTask {
  const NodeParts& node;
  const BackupJob job;
  const size_t share;  // in a stage that has shares
  const config::BackupSettings settings;
  const std::string cluster, data_dir;
  const uint32_t level;          // The cluster has this format level.
  const bool store_has_backups;  // as the book knows

  std::atomic<bool> called_off = false;
  std::atomic<Instant> lease_end = 0;  // Until then no other node has taken its place.
  std::atomic<uint64_t> moved = 0, bytes = 0;
  RestoreProgress news = {};
  // OwnClient sends its commands through this session. The session must end on the loop, as the errand does.
  std::shared_ptr<LocalSession> session = {};

  // It waits while there is no lease.
  Result<void> go_on() const {
    constexpr uint64_t kLookMs = 5;
    while (!called_off && node.clock.now() >= lease_end) (void)rest(kLookMs, [] { return Result<void>(); });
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

// What ends a step.
inline CatalogEdit next_stage(BackupJob::Stage stage) {
  return [stage](BackupCatalog& catalog) {
    if (catalog.job) catalog.job->stage = stage;
  };
}
inline CatalogEdit end_of_job(const BackupTask& backup_task, Result<std::string> outcome) {
  return [outcome = std::move(outcome), now_ms = backup_task.node.clock.wall_ms()](BackupCatalog& catalog) {
    catalog.end(outcome, now_ms);
  };
}
inline CatalogEdit end_of_share(const BackupTask& backup_task) {
  return [share = backup_task.share, moved = backup_task.moved.load(), bytes = backup_task.bytes.load(),
          news = backup_task.news.edit()](BackupCatalog& catalog) {
    news(catalog);
    if (catalog.job) catalog.job->finish_share(share, moved, bytes);
  };
}

// They block. After kUnavailable in a share, other nodes take over; any other error ends the job.
class Uploader;
Result<CatalogEdit> create_step(BackupTask& backup_task, Uploader& uploader);  // store_steps.cc
Result<CatalogEdit> delete_step(BackupTask& backup_task);
Result<CatalogEdit> verify_step(BackupTask& backup_task);
Result<CatalogEdit> restore_step(BackupTask& backup_task);  // restore_steps.cc

inline std::string scratch_dir(const std::string& data_dir) { return data_dir + "/backup-scratch"; }

}  // namespace cairn::server::backup
