// A command that is blocked on keys of several slots (docs/design/transactions.md).
#pragma once

#include <functional>
#include <map>

#include "server/coordination/blocking/blocked_connections.h"
#include "server/coordination/transactions/transaction_batch.h"

namespace cairn::server {

class TransactionCoordinator;

// Each attempt runs the form of the command that does not block, as a transaction. If it finds nothing, it asks the
// leaders of the keys to report their next change. The first report schedules the next attempt.
// Invariant: at most one attempt is under way, and the command does not end before that has answered.
class BlockedAcross final : public BlockedCommand {
 public:
  // `waited` is true if the command was tried before, at the leader of a range, and found no element.
  BlockedAcross(BlockedConnections& table, TransactionCoordinator& transactions, const CommandCall& call,
                Instant deadline, bool waited = false);

 private:
  void start_next_attempt() override;
  void on_attempt_reply(std::string_view reply, const KeyMoments* moments);
  void await_key_changes(const KeyMoments& moments);
  bool schedule_retry_on_key_change(uint64_t attempt, std::string_view reply);  // Returns whether an attempt follows.
  void return_reservations();

  TransactionCoordinator& transactions_;
  std::string place_in_line_;
  // For each range that has woken this command, what returns its reservation and passes the turn on.
  std::map<uint64_t, std::function<void()>> reservations_;
  std::vector<std::string> words_, keys_;
  std::optional<Duration> recheck_interval_;
  bool takes_ = false;
  uint64_t attempts_;
  bool under_way_ = false;
  bool changed_ = false;  // A leader has reported a change since the last attempt.
};

}  // namespace cairn::server
