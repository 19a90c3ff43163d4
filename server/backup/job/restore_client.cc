#include "server/backup/job/restore_client.h"

#include "server/client/resp_connection.h"
#include "server/commands/import.h"
#include "server/coordination/clients/local_session.h"
#include "server/resp/messages.h"

namespace cairn::server::backup {
namespace {
constexpr size_t kOwnBatchBytes = size_t{512} << 10;
// One try counts at most this long towards the timeout, in case this node was paused.
constexpr Duration kTryCounted = 10 * kSecond;
constexpr Duration kRetriesShownAfter = 2 * kSecond;  // An election causes shorter waits, which block nothing.
constexpr uint64_t kFirstRepeatPauseMs = 5, kRepeatPauseMsMax = 200;
}  // namespace

RestoreClient::RestoreClient(BackupTask& backup_task, Duration patience)
    : backup_task_(backup_task), patience_(patience), job_(std::make_shared<BackupJob>(backup_task.job)) {
  backup_task.session = std::make_shared<LocalSession>(backup_task.node.router);
}

Result<void> RestoreClient::send(uint64_t database, transfer::Request request) {
  // SELECT is not pipelined, because after a failure the next writes would go to the wrong database.
  if (std::exchange(database_, database) != database) {
    CAIRN_TRY(const std::string reply, send_and_await_reply(database, {"SELECT", std::to_string(database)}));
    CAIRN_TRY_VOID(transfer::flatten_reply(reply));
  }
  if (next_.bytes >= kOwnBatchBytes) {
    CAIRN_TRY_VOID(await_batch_with_retries());
    start_executing_batch(std::exchange(next_, {}));
  }
  next_.bytes += request.bytes.size();
  next_.requests.push_back(std::move(request));
  return {};
}

Result<void> RestoreClient::wait_for_all_replies() {
  CAIRN_TRY_VOID(await_batch_with_retries());
  start_executing_batch(std::exchange(next_, {}));
  return await_batch_with_retries();
}

void RestoreClient::start_executing_batch(Batch batch) {
  running_ = std::move(batch);
  if (running_.requests.empty()) return;
  LocalSession::RestoreBatch input{.commands = {}, .writes = writes_};
  for (const transfer::Request& request : running_.requests) input.commands += request.bytes_of_next_try();
  const auto promise = std::make_shared<std::promise<Result<std::string>>>();
  replies_ = promise->get_future();
  backup_task_.node.loop.post([&node = backup_task_.node, weak = std::weak_ptr(backup_task_.session), job = job_,
                               share = backup_task_.share, input = std::move(input), promise]() mutable {
    const auto session = weak.lock();
    if (!session) return;
    // Take the permission and the fencing token from one read of the catalog. A stale permission then has a stale
    // token, which the ranges reject.
    const BackupCatalog catalog = node.catalog();
    if (!catalog.job || !catalog.job_still_awaits_step(*job, share))
      return promise->set_value(Error{ErrorCode::kInUse, "it was called off"});
    if (const RestoreFence fence = catalog.job->restore_write_fence(); !fence.databases.empty())
      input.import = import_number(fence.import);
    session->run_for_restore(input, [promise](Result<std::string> replies) { promise->set_value(std::move(replies)); });
  });
}

Result<void> RestoreClient::await_batch_with_retries() {
  Duration waited = 0;
  for (uint64_t pause_ms = kFirstRepeatPauseMs; !running_.requests.empty();
       pause_ms = std::min(2 * pause_ms, kRepeatPauseMsMax)) {
    const Instant began = backup_task_.node.clock.now();
    CAIRN_TRY_VOID(backup_task_.await(replies_));
    CAIRN_TRY(const std::string all, replies_.get());
    std::string_view replies = all, trouble;
    Batch again;
    for (transfer::Request& request : running_.requests) {
      std::string_view reply;
      take_first_error_or_last_reply(replies, request.commands, reply);
      // Retry on a full disk. The space was checked beforehand, so compactions should free enough.
      if (request.record_reply_and_check_retry(reply) || reply.starts_with("-MISCONF")) {
        again.requests.push_back(std::move(request));
        trouble = reply;
      } else {
        waited = 0;
        if (request.done) CAIRN_TRY_VOID(request.done(reply, request.repeated));
      }
    }
    if (waited > patience_) return transfer::flatten_reply(trouble).error();
    const bool is_stalled = !again.requests.empty() && waited >= kRetriesShownAfter;
    backup_task_.news.set_stall_reason(is_stalled ? "its writes are refused: " + std::string(first_line_of(trouble))
                                                  : "");
    CAIRN_TRY_VOID(
        sleep_unless_cancelled(again.requests.empty() ? 0 : pause_ms, [this] { return backup_task_.go_on(); }));
    waited += std::min(backup_task_.node.clock.now() - began, kTryCounted);
    start_executing_batch(std::move(again));
  }
  return {};
}

}  // namespace cairn::server::backup
