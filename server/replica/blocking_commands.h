// Blocking commands on the leader of one term (docs/internals/decisions/blocking.md).
#pragma once

#include "server/replica/commit/replica_state.h"
#include "server/replica/waiting/waiters.h"

namespace cairn::server {

class CommandRunner;
struct WaitingCommand;

// Thread safety: on the range loop.
class BlockingCommands {
 public:
  BlockingCommands(ReplicaState& replica, Term term) : replica_(replica), term_(term) {}

  Waiters& waiters() { return waiters_; }
  bool idle() const { return waiters_.empty() && !waiters_.has_work(); }
  // The call is an attempt or a wake. True: the reply was appended.
  bool evaluate(CommandRunner& runner, const CommandCall& call, RespWriter& reply, WaitingCommand* waiting);
  // It runs behind the command that has changed a key, so that the push and the pop share a log entry.
  void serve(CommandRunner& runner) {
    if (waiters_.has_work() && !serving_) serve_woken(runner);
  }
  void dismiss(NodeId node);
  void expire();
  void answer_dismissed();

 private:
  bool evaluate_wake(CommandRunner& runner, const CommandCall& call, const Attempt& wake, WaitingCommand* waiting);
  bool add_waiter(const CommandCall& call, const Attempt& attempt, bool look, RespWriter& reply);
  void serve_woken(CommandRunner& runner);

  ReplicaState& replica_;
  const Term term_;
  Waiters waiters_;
  bool serving_ = false;
};

}  // namespace cairn::server
