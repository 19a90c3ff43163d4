// Waits for long work, and shows how far it is on standard error: a bar on a terminal, else a line now and then.
#pragma once

#include <chrono>
#include <functional>
#include <optional>
#include <string>

#include "server/cli/operator/operator_call.h"

namespace cairn::server {

struct WorkLeft {
  uint64_t done = 0, total = 0;
  std::string unit;
  std::string blocked_by = {};
};

class ProgressLine {
 public:
  explicit ProgressLine(std::string what) : what_(std::move(what)) {}
  ~ProgressLine();  // Erases the bar.
  ProgressLine(const ProgressLine&) = delete;
  ProgressLine& operator=(const ProgressLine&) = delete;

  void show(const WorkLeft& work);

 private:
  const std::string what_;
  std::string line_, blocked_by_;  // What was shown last.
  std::chrono::steady_clock::time_point line_at_ = std::chrono::steady_clock::now();
};

// wait_for_work() calls `poll_remaining` for the progress of long work until that returns nothing, and tolerates a node
// that is briefly unreachable. The wait ends at once with --no-wait, and fails after --timeout, or else after `limit_s`
// unless that is 0.
using WorkLook = std::function<Result<std::optional<WorkLeft>>()>;
Result<void> wait_for_work(const OperatorCall& call, const std::string& what, const WorkLook& poll_remaining,
                           uint64_t limit_s = 0);

// Waits until `node` lists no job that `wanted` accepts. The progress of a move is that of its snapshot.
Result<void> wait_for_jobs(const OperatorCall& call, const AdminClient& node, const std::string& what,
                           const std::function<bool(const nlohmann::json&)>& wanted);
// Waits for a job at a node that keeps results, and fails with the reason if the job has failed or was cancelled.
Result<void> wait_for_job_result(const OperatorCall& call, const AdminClient& node, const std::string& id);
// Waits for a backup job and shows how it has ended. It fails if the job has failed.
Result<void> wait_for_backup_job(const OperatorCall& call, const AdminClient& node, const std::string& id);
// Waits until the node has left its cluster. `watcher` must be a node that stays.
Result<void> wait_for_decommission(const OperatorCall& call, const AdminClient& watcher, uint64_t node);
// Returns `asked`, or another member if `asked` is `node` itself.
Result<AdminClient> other_than(const AdminClient& asked, uint64_t node);

}  // namespace cairn::server
