// The worker of a restore as a client of its own cluster.
#pragma once

#include "server/backup/job/backup_task.h"
#include "server/commands/consistency.h"
#include "server/transfer/target.h"

namespace cairn::server::backup {

// Sends the requests of a restore in batches through a LocalSession. One batch runs while the next is made, and a
// request that meets a transient error is repeated.
// Invariant: every write carries the job's fencing token, so the ranges refuse the write once this worker's part of the
// restore has gone to another node.
// Thread safety: on the thread of the BackupTask.
class RestoreClient final : public transfer::Target {
 public:
  // A task may have only one RestoreClient. It gives up when the ranges have refused all requests for `patience`.
  explicit RestoreClient(BackupTask& backup_task, Duration patience = 600 * kSecond);

  void set_consistency(Consistency writes) { writes_ = writes; }  // Requires: no request is open.
  Result<void> send(uint64_t database, transfer::Request request) override;
  Result<void> wait_for_all_replies() override;

 private:
  struct Batch {
    std::vector<transfer::Request> requests;
    size_t bytes = 0;
  };
  void start_executing_batch(Batch batch);
  Result<void> await_batch_with_retries();

  BackupTask& backup_task_;
  const Duration patience_;
  // A copy of the job for callbacks on the loop, which may outlive the BackupTask.
  const std::shared_ptr<const BackupJob> job_;
  Consistency writes_ = Consistency::kDefault;
  uint64_t database_ = 0;
  Batch next_, running_;
  std::future<Result<std::string>> replies_;  // The replies to the batch `running_`.
};

}  // namespace cairn::server::backup
