// The worker of a restore as a client of its own cluster.
#pragma once

#include "server/backup/job/backup_task.h"
#include "server/commands/consistency.h"
#include "server/transfer/target.h"

namespace cairn::server::backup {

// One batch runs while the next is made. It repeats what has met a passing error. Every write brings the fence of the
// job along, so the ranges refuse it once this worker has lost its share. On the thread of the errand.
class OwnClient final : public transfer::Target {
 public:
  explicit OwnClient(BackupTask& backup_task);  // one for each

  void set_consistency(Consistency writes) { writes_ = writes; }  // Requires: no request is open.
  Result<void> send(uint64_t database, transfer::Request request) override;
  Result<void> wait() override;

 private:
  struct Batch {
    std::vector<transfer::Request> requests;
    size_t bytes = 0;
  };
  void start(Batch batch);
  Result<void> finish();

  const BackupTask& backup_task_;
  const std::shared_ptr<const BackupJob> job_;  // for tasks on the loop, which may outlive the errand
  Consistency writes_ = Consistency::kDefault;
  uint64_t database_ = 0;
  Batch next_, running_;
  std::future<Result<std::string>> replies_;  // of `running_`
};

}  // namespace cairn::server::backup
