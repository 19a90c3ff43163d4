#include "test/sim/backups/worker.h"

#include "server/commands/import.h"
#include "test/sim/client.h"

namespace cairn::sim::backups {

Worker::Worker(Cluster& cluster, SimMachine& machine, server::BackupJob job, size_t share, std::deque<Batch> batches)
    : cluster_(cluster),
      machine_(machine),
      job_(std::move(job)),
      share_(share),
      batches_(std::move(batches)),
      session_(std::make_shared<server::LocalSession>(machine.node()->data_plane().router())) {
  cluster_.observe(*this);
  post([this] { prepare_batch(); });
}

Worker::~Worker() { cluster_.forget(*this); }

void Worker::machine_gone(SimMachine& machine) {
  if (&machine == &machine_) session_.reset();
}

void Worker::post(Task task) {
  machine_.run_on_loop([alive = std::weak_ptr(session_), task = std::move(task)]() mutable {
    if (!alive.expired()) task();
  });
}

void Worker::prepare_batch() {
  if (batches_.empty()) return;
  const server::BackupCatalog catalog = server::BackupCatalog::of(machine_.node()->directory());
  if (!catalog.job_still_awaits_step(job_, share_)) return;
  server::LocalSession::RestoreBatch batch{.commands = {},
                                           .import = server::import_number(catalog.job->restore_write_fence().import)};
  for (const Words& command : batches_.front()) batch.commands += command_bytes(command);
  sent_++ == stands_still_at_ ? void(held_ = std::move(batch)) : send(batch);
}

void Worker::wake() {
  post([this, batch = *std::exchange(held_, std::nullopt)] { send(batch); });
}

void Worker::send(const server::LocalSession::RestoreBatch& batch) {
  session_->run_for_restore(batch, [this](const Result<std::string>& replies) {
    replies ? take_replies(*replies) : void(failure_ = replies.error().message);
  });
}

void Worker::take_replies(std::string_view replies) {
  bool passed = true;
  while (!replies.empty()) {
    const Reply reply = Reply::read(replies);
    if (!reply.error()) continue;
    passed = false;
    if (reply.text == server::kOtherImport) ++refusals_;
    const auto is = [&](std::string_view code) { return reply.text.starts_with(code); };
    if (!is("TRYAGAIN") && !is("CLUSTERDOWN") && !is("INDETERMINATE") && !is("BUSY ")) failure_ = reply.text;
  }
  if (passed) batches_.pop_front();
  const Duration pause = cluster_.world().scheduling.between(1, 30) * kMillisecond;
  cluster_.world().after(pause, [this, alive = std::weak_ptr(session_)] {
    if (!alive.expired()) post([this] { prepare_batch(); });
  });
}

}  // namespace cairn::sim::backups
