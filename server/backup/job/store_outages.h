// A restore that has begun to write waits for a store that cannot be reached.
#pragma once

#include "server/backup/job/backup_task.h"

namespace cairn::server::backup {

inline constexpr Duration kStoreOutageMax = 3600 * kSecond;

// Repeats `ask`, which returns a Result, while it fails for a cause that may pass. The job shows that cause meanwhile.
// A store that looks empty counts as an outage, because a network file system that is not mounted looks empty.
template <class Ask>
auto outlast_outage(BackupTask& backup_task, const Ask& ask) -> decltype(ask()) {
  constexpr uint64_t kPauseMs = 500;
  const auto may_pass = [](ErrorCode code) {
    return code == ErrorCode::kUnavailable || code == ErrorCode::kIoError || code == ErrorCode::kNotFound;
  };
  const Instant deadline = backup_task.node.clock.now() + kStoreOutageMax;
  for (bool has_failed = false;; has_failed = true) {
    auto answer = ask();
    if (answer && has_failed) backup_task.news.set_stall_reason({});
    if (answer || !backup_task.job.restored.admitted || !may_pass(answer.error().code)) return answer;
    if (backup_task.node.clock.now() >= deadline)
      return Error{ErrorCode::kIoError, "the store was away for an hour: " + answer.error().message};
    backup_task.news.set_stall_reason("it waits for the store " + backup_task.job.order.store + ": " +
                                      answer.error().message);
    CAIRN_TRY_VOID(sleep_unless_cancelled(kPauseMs, [&] { return backup_task.go_on(); }));
  }
}

}  // namespace cairn::server::backup
