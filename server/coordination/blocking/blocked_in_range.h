// A command that is blocked on keys of one range (docs/design/commands.md#blocking-commands).
#pragma once

#include <map>
#include <string>
#include <vector>

#include "server/commands/blocking/attempt.h"
#include "server/coordination/blocking/blocked_connections.h"
#include "storage/version/position.h"

namespace cairn::server {

class TransactionCoordinator;

// The node keeps the command and its timeout, and sends attempts to whoever leads until one has an answer. A further
// attempt renews the wait, so several may be under way.
// Invariant: the command ends without an element only when no attempt can take one any more.
class BlockedInRange final : public BlockedCommand {
 public:
  // The state that all BlockedInRange commands of a node have in common.
  struct Shared {
    Ranges& ranges;
    // Runs the command as a transaction if its keyspace had a single range and that range splits.
    TransactionCoordinator& transactions;
    // For each range, the latest election term in which it is known to have had a leader.
    std::map<RangeId, uint64_t> terms = {};
    uint64_t last_attempt = 0;
  };
  BlockedInRange(BlockedConnections& table, Shared& shared, const CommandCall& call, const Wait& wait,
                 Instant deadline);

 private:
  void start_next_attempt() override;
  void withdraw_wait_on_disconnect() override;
  // How far the local replica has applied the range's log. 0 if there is no local replica.
  storage::AppliedPosition last_applied() const;
  LogIndex known_commit_index() const;  // A lower bound of the commit index of the range's log.
  void send_attempt();
  void restart_as_cross_range_wait();
  void on_attempt_reply(uint64_t attempt, std::string_view reply);
  void on_reply_client_not_queued(uint64_t attempt);
  void update_verdict_from_reply(uint64_t attempt, std::string_view reply);
  bool awaits_outcome() const;
  void finish_with_verdict();

  Shared& shared_;
  BlockingTicket ticket_;
  std::vector<std::string> words_;
  std::string key_;  // The key by which the command finds its range in an ordered keyspace. See ordering_key().
  RangeId range_;
  bool takes_;
  Duration renew_every_;
  size_t under_way_ = 0;           // The number of unanswered attempts.
  size_t losses_ = 0;              // The number of consecutive attempts whose outcome is unknown.
  bool unsure_ = false;            // An attempt whose reply was lost may have popped an element.
  Instant outcome_due_ = 0;        // While `unsure_`, the command waits until this time for a leader that can tell.
  uint64_t last_before_loss_ = 0;  // The attempts up to this number were sent before the last loss of a reply.
  std::string verdict_;            // The leader's latest answer. The command ends with it once no attempt is under way.
};

}  // namespace cairn::server
