// Sends the steps of transactions (lock, prepare, resolve and the others) to the leaders of ranges.
#pragma once

#include "server/call/transaction_steps.h"
#include "server/replica/commit/ack_gate.h"
#include "server/routing/range_router.h"

namespace cairn::server {

class TransactionParticipant;
struct NodeState;

// Names a range by one of its keys.
struct RangeKey {
  KeyspaceId keyspace;
  std::string key;

  auto operator<=>(const RangeKey&) const = default;
};

// Intents and decisions name the other ranges of their transaction (PrepareRequest::others). If that may span
// keyspaces, its id has this suffix, and each key follows the id of its keyspace.
inline constexpr char kAcrossKeyspacesMark = 1;
std::string encode_range_key(std::string_view transaction, const RangeKey& range);
RangeKey decode_range_key(std::string_view transaction, std::string_view encoded, KeyspaceId own_keyspace);
// Returns for how long a command waits until this node learns where its keys have moved. A node that is cut off from
// the system range never does.
Duration patience_with_moves(const NodeState& node);
// Whether the reply to a step says that its keyspace no longer exists.
bool is_reply_of_lost_keyspace(std::string_view reply);

class TransactionStepSender {
 public:
  // `level` is the consistency that the client has asked for. A step that writes is answered only when a majority has
  // it, even if the keyspace has a weaker durability.
  TransactionStepSender(Ranges& ranges, RangeRouter& router, KeyspaceId keyspace, const NodeState& node,
                        Consistency level = Consistency::kDefault);

  KeyspaceId keyspace() const { return keyspace_; }
  TraceId trace() const { return trace_; }
  // True: a prepare step is answered only when every replica has it.
  bool needs_all_copies() const { return needs_all_copies_; }
  // Returns a copy whose steps belong to that trace, or to none if it is 0.
  TransactionStepSender with_trace_id(TraceId trace) const;
  TransactionStepSender in_keyspace(KeyspaceId keyspace) const;  // Returns a copy for the ranges of that keyspace.
  std::optional<RangeId> range_of(std::string_view key) const;

  // Sends the step to the leader of the range of `key`. `done` may run inside this call.
  void send(const CommandSpec& spec, std::string_view key, const TransactionStep& step, ReplyDone done = {},
            Instant deadline = kNever) const;
  // Returns the participant of the range if this node leads it, and otherwise null.
  TransactionParticipant* local_participant(std::optional<RangeId> range) const;
  // Runs a kTryStep in such a participant. See TransactionParticipant::try_lock_at_once().
  std::string try_lock_at_once(TransactionParticipant& participant, std::string_view key,
                               const TransactionStep& step) const;
  // Sends the outcome of a transaction to these ranges. `done` learns whether all of them have applied it.
  void send_resolve_steps(std::string_view id, const std::vector<RangeKey>& ranges, std::string_view body,
                          std::function<void(bool all)> done) const;

 private:
  Ranges* ranges_;
  RangeRouter* router_;
  const NodeState* node_;
  Consistency level_;
  KeyspaceId keyspace_;
  TraceId trace_ = 0;
  Consistency prepare_level_ = {}, other_level_ = {};  // The consistency of prepare steps, and that of all other steps.
  bool needs_all_copies_ = false;
};

}  // namespace cairn::server
