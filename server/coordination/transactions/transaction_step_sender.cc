#include "server/coordination/transactions/transaction_step_sender.h"

#include <algorithm>
#include "base/assert.h"
#include "base/plant.h"
#include "base/wait_group.h"
#include "server/cluster/state/key_move.h"
#include "server/cluster/state/node_state.h"
#include "server/ranges/ranges.h"
#include "server/replica/replica.h"
#include "server/replica/transaction_participant.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {
std::vector<std::string_view> words_of_step(const CommandSpec& spec, std::string_view key,
                                            const TransactionStep& step) {
  std::vector<std::string_view> argv;
  argv.reserve(TransactionStep::kWords + step.keys.size());
  argv = {spec.name, key, step.id, step.token, step.body};
  argv.insert(argv.end(), step.keys.begin(), step.keys.end());
  return argv;
}

bool may_span_keyspaces(std::string_view transaction) {
  Decoder in(transaction);
  for (int part = 0; part < 3; ++part) (void)in.varint();  // These are the node, its incarnation and a number.
  return in.rest() == std::string_view(&kAcrossKeyspacesMark, 1);
}
}  // namespace

std::string encode_range_key(std::string_view transaction, const RangeKey& range) {
  std::string encoded;
  if (may_span_keyspaces(transaction)) put_u32(encoded, range.keyspace.value);
  return encoded += range.key;
}

RangeKey decode_range_key(std::string_view transaction, std::string_view encoded, KeyspaceId own_keyspace) {
  Decoder in(encoded);
  const KeyspaceId keyspace = may_span_keyspaces(transaction) ? KeyspaceId{in.u32()} : own_keyspace;
  return {CAIRN_PLANTED("intent-asks-own-keyspace") ? own_keyspace : keyspace, std::string(in.rest())};
}

Duration patience_with_moves(const NodeState& node) {
  const std::optional<KeyMove>& move = node.directory.key_moves().running;
  return ((move ? move->max_pause_ms : KeyMove::kUsualPauseMs) * kMillisecond) + node.options.wait_for_leader;
}

bool is_reply_of_lost_keyspace(std::string_view reply) {
  return reply == kKeyspaceDeleted || reply == kKeyspaceConverted;
}

TransactionStepSender::TransactionStepSender(Ranges& ranges, RangeRouter& router, KeyspaceId keyspace,
                                             const NodeState& node, Consistency level)
    : ranges_(&ranges), router_(&router), node_(&node), level_(level), keyspace_(keyspace) {
  const AckGate gate = node.gate(keyspace);
  prepare_level_ = is_weak(gate.required_durability(level, true)) ? Consistency::kQuorum : level;
  other_level_ = gate.mode == Durability::kQuorum ? Consistency::kDefault : Consistency::kQuorum;
  needs_all_copies_ = gate.required_durability(level, true) == Durability::kAll;
}

TransactionStepSender TransactionStepSender::in_keyspace(KeyspaceId keyspace) const {
  if (keyspace == keyspace_) return *this;
  return TransactionStepSender(*ranges_, *router_, keyspace, *node_, level_).with_trace_id(trace_);
}

TransactionStepSender TransactionStepSender::with_trace_id(TraceId trace) const {
  TransactionStepSender copy = *this;
  copy.trace_ = trace;
  return copy;
}

std::optional<RangeId> TransactionStepSender::range_of(std::string_view key) const {
  return router_->find_range_for_key({keyspace_, sharding::key_slot(key)}, is_ordered(keyspace_) ? key : "");
}

void TransactionStepSender::send(const CommandSpec& spec, std::string_view key, const TransactionStep& step,
                                 ReplyDone done, Instant deadline) const {
  const std::vector<std::string_view> argv = words_of_step(spec, key, step);
  const bool is_prepare = &spec == &kShareStep || &spec == &kShareDeletingStep;
  if (!done) done = [](std::string_view /*reply*/) {};
  ReplyTarget target{{}, is_prepare ? prepare_level_ : other_level_};
  target.trace = trace_;
  router_->ask({&spec, argv, {keyspace_, sharding::key_slot(key)}, 2, target}, range_of(key).value_or(kAnyRange),
               std::move(done), deadline);
}

TransactionParticipant* TransactionStepSender::local_participant(std::optional<RangeId> range) const {
  Replica* replica = range ? ranges_->find(*range) : nullptr;
  return replica != nullptr ? replica->participant() : nullptr;
}

std::string TransactionStepSender::try_lock_at_once(TransactionParticipant& participant, std::string_view key,
                                                    const TransactionStep& step) const {
  const std::vector<std::string_view> argv = words_of_step(kTryStep, key, step);
  const ReplyTarget target{{ReplyAddress::Kind::kCallback, {}}, other_level_};
  return participant.try_lock_at_once({&kTryStep, argv, {keyspace_, sharding::key_slot(key)}, 2, target});
}

void TransactionStepSender::send_resolve_steps(std::string_view id, const std::vector<RangeKey>& ranges,
                                               std::string_view body, std::function<void(bool all)> done) const {
  const auto all = std::make_shared<WaitGroup>([done = std::move(done)](bool ok) {
    if (done) done(ok);
  });
  // The intents of a deleted keyspace are gone. A conversion deletes its source only after that has resolved them.
  const auto end = [all](std::string_view reply) { all->end(reply == kStepDone || is_reply_of_lost_keyspace(reply)); };
  for (const RangeKey& range : ranges) {
    all->begin();
    in_keyspace(range.keyspace).send(kResolveStep, range.key, {id, {}, body, {}}, end);
  }
  all->end(true);
}

}  // namespace cairn::server
