#include "server/coordination/transactions/transaction_step_sender.h"

#include "base/assert.h"
#include "base/wait_group.h"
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
}  // namespace

TransactionStepSender::TransactionStepSender(Ranges& ranges, RangeRouter& router, KeyspaceId keyspace,
                                             const AckGate& gate, Consistency level)
    : ranges_(&ranges),
      router_(&router),
      keyspace_(keyspace),
      prepare_level_(is_weak(gate.required_durability(level, true)) ? Consistency::kQuorum : level),
      other_level_(gate.mode == Durability::kQuorum ? Consistency::kDefault : Consistency::kQuorum),
      needs_all_copies_(gate.required_durability(level, true) == Durability::kAll) {}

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

void TransactionStepSender::send_resolve_steps(std::string_view id, const std::vector<std::string>& keys,
                                               std::string_view body, std::function<void(bool all)> done) const {
  const auto all = std::make_shared<WaitGroup>([done = std::move(done)](bool ok) {
    if (done) done(ok);
  });
  for (const std::string& key : keys) {
    all->begin();
    send(kResolveStep, key, {id, {}, body, {}}, [all](std::string_view reply) { all->end(reply == kStepDone); });
  }
  all->end(true);
}

}  // namespace cairn::server
