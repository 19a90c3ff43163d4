// A node's share of a restore. It stands in for the thread of server/backup/job, and uses the same session, catalog and
// fence.
#pragma once

#include <deque>
#include <memory>

#include "server/cluster/backups/backup_catalog.h"
#include "server/coordination/clients/local_session.h"
#include "test/sim/harness/cluster.h"
#include "test/sim/harness/reply.h"

namespace cairn::sim::backups {

// Each batch is sent until no reply is a passing error. A batch must follow the one before it.
using Batch = std::vector<Words>;

class Worker final : private Cluster::Observer {
 public:
  Worker(Cluster& cluster, SimMachine& machine, server::BackupJob job, size_t share, std::deque<Batch> batches);
  ~Worker() override;

  SimMachine& machine() const { return machine_; }
  const server::BackupJob& job() const { return job_; }
  size_t share() const { return share_; }
  bool is_done() const { return batches_.empty(); }
  const std::string& failure() const { return failure_; }  // an error that does not pass
  uint64_t refusals() const { return refusals_; }          // by the fence

  // The worker stands still at the worst moment: it has checked its right to send that batch, and has not sent it.
  void stand_still_at(size_t batches_sent) { stands_still_at_ = batches_sent; }
  bool stands_still() const { return held_.has_value(); }
  void wake();

 private:
  void output_ready(SimMachine& /*machine*/, uint64_t /*session*/) override {}
  void machine_gone(SimMachine& machine) override;
  void post(Task task);

  void prepare_batch();
  void send(const server::LocalSession::RestoreBatch& batch);
  void take_replies(std::string_view replies);

  Cluster& cluster_;
  SimMachine& machine_;
  const server::BackupJob job_;
  const size_t share_;
  std::deque<Batch> batches_;
  std::shared_ptr<server::LocalSession> session_;  // null: its process has ended
  size_t sent_ = 0, stands_still_at_ = SIZE_MAX;
  std::optional<server::LocalSession::RestoreBatch> held_;
  std::string failure_;
  uint64_t refusals_ = 0;
};

}  // namespace cairn::sim::backups
