// Sends the steps of transactions (lock, prepare, resolve and the others) to the leaders of one keyspace's ranges.
#pragma once

#include "server/call/transaction_steps.h"
#include "server/replica/commit/ack_gate.h"
#include "server/routing/range_router.h"

namespace cairn::server {

class TransactionParticipant;

class TransactionStepSender {
 public:
  // `level` is the consistency that the client has asked for. A step that writes is answered only when a majority has
  // it, even if the keyspace has a weaker durability.
  TransactionStepSender(Ranges& ranges, RangeRouter& router, KeyspaceId keyspace, const AckGate& gate,
                        Consistency level = Consistency::kDefault);

  KeyspaceId keyspace() const { return keyspace_; }
  TraceId trace() const { return trace_; }
  // True: a prepare step is answered only when every replica has it.
  bool needs_all_copies() const { return needs_all_copies_; }
  // Returns a copy whose steps belong to that trace, or to none if it is 0.
  TransactionStepSender with_trace_id(TraceId trace) const;
  std::optional<RangeId> range_of(std::string_view key) const;

  // Sends the step to the leader of the range of `key`. `done` may run inside this call.
  void send(const CommandSpec& spec, std::string_view key, const TransactionStep& step, ReplyDone done = {},
            Instant deadline = kNever) const;
  // Returns the participant of the range if this node leads it, and otherwise null.
  TransactionParticipant* local_participant(std::optional<RangeId> range) const;
  // Runs a kTryStep in such a participant. See TransactionParticipant::try_lock_at_once().
  std::string try_lock_at_once(TransactionParticipant& participant, std::string_view key,
                               const TransactionStep& step) const;
  // Sends the outcome of a transaction to the range of each key. `done` learns whether all of them have applied it.
  void send_resolve_steps(std::string_view id, const std::vector<std::string>& keys, std::string_view body,
                          std::function<void(bool all)> done) const;

 private:
  Ranges* ranges_;
  RangeRouter* router_;
  KeyspaceId keyspace_;
  TraceId trace_ = 0;
  Consistency prepare_level_, other_level_;  // The consistency of prepare steps, and that of all other steps.
  bool needs_all_copies_;
};

}  // namespace cairn::server
