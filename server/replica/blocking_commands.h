// Serves blocking commands such as BLPOP on the leader of one term (docs/design/commands.md). The client's
// node sends an attempt. An attempt that finds nothing waits among the BlockedClientQueues until a write of its key
// wakes it.
#pragma once

#include "server/replica/commit/replica_state.h"
#include "server/replica/commit/reply_delivery.h"
#include "server/replica/waiting/blocked_client_queues.h"

namespace cairn::server {

class CommandRunner;
struct WaitingCommand;

// Invariant: when a blocking command pops an element, its reply is recorded in the same log entry. So a repeated
// attempt gets the same reply, and takes nothing twice.
// Thread safety: on the range loop.
class BlockingCommands {
 public:
  BlockingCommands(ReplicaState& replica, Term term) : replica_(replica), term_(term) {}

  BlockedClientQueues& waiters() { return waiters_; }
  bool idle() const { return waiters_.empty() && !waiters_.has_work(); }
  // Runs one try of a blocking command, or the internal command that checks one key for a woken client.
  ReplyDelivery evaluate(CommandRunner& runner, const CommandCall& call, RespWriter& reply, WaitingCommand* waiting);
  // Serves the woken waiters. It runs right after the command that has changed their key, so that the push and the pop
  // share a log entry.
  void serve(CommandRunner& runner) {
    if (waiters_.has_work() && !serving_) serve_woken_clients(runner);
  }
  // If `call` says that a blocked client has gone, that client's queued attempts take no element any more.
  // The runner calls this while a long script holds all writes, because `call` itself may then wait for a long time.
  void withdraw_early(const CommandCall& call);
  void dismiss(NodeId node);        // Removes the waiters of a node that is lost.
  void expire_waiters();            // Removes the waiters whose nodes have not renewed them in time.
  void reply_to_removed_waiters();  // Tells the nodes of removed waiters to try again.

 private:
  ReplyDelivery evaluate_for_woken_client(CommandRunner& runner, const CommandCall& call, const Attempt& wake,
                                          WaitingCommand* waiting);
  using Keys = BlockedClientQueues::Keys;

  ReplyDelivery add_waiter(const CommandCall& call, const Attempt& attempt, Keys keys, RespWriter& reply);
  void serve_woken_clients(CommandRunner& runner);

  ReplicaState& replica_;
  const Term term_;
  BlockedClientQueues waiters_;
  bool serving_ = false;
};

}  // namespace cairn::server
