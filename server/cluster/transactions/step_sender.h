// Brings the steps of transactions to the leaders of one keyspace.
#pragma once

#include "server/call/transaction_steps.h"
#include "server/cluster/router/range_router.h"
#include "server/replica/commit/ack_gate.h"

namespace cairn::server {

class StepSender {
 public:
  // The client has asked for `level`. No step is answered before a majority has it, whatever the durability is.
  StepSender(RangeRouter& router, KeyspaceId keyspace, const AckGate& gate, Consistency level = Consistency::kDefault);

  KeyspaceId keyspace() const { return keyspace_; }
  std::optional<RangeId> range_of(std::string_view key) const;

  // It goes to the range of `key`. `done` may run inside this call.
  void send(const CommandSpec& spec, std::string_view key, const TransactionStep& step, ReplyDone done = {},
            Instant deadline = kNever) const;
  // `done` learns whether all these ranges have followed the decision.
  void resolve(std::string_view id, const std::vector<std::string>& keys, std::string_view body,
               std::function<void(bool all)> done) const;

 private:
  RangeRouter* router_;
  KeyspaceId keyspace_;
  Consistency of_shares_, of_others_;
};

}  // namespace cairn::server
