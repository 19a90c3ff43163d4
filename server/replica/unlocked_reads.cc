#include "server/replica/unlocked_reads.h"

#include <algorithm>
#include <array>
#include <iterator>

#include "base/plant.h"
#include "server/replica/command_runner.h"
#include "sharding/key_encoding.h"

namespace cairn::server {

uint64_t UnlockedReads::begin() {
  runner_.begin_turn();
  return runner_.batches().turn_ms();
}

bool UnlockedReads::is_blocked(const CommandCall& call) const {
  // EXISTS waits for all locks and queued commands, or it could see a list that a blocked client is about to empty.
  if (call.spec != &spec_of(KeyCommand::kMget) && call.spec != &spec_of(KeyCommand::kGet))
    return queues_.conflicts(call) || runner_.participant().holds_back(call, nullptr);
  // The effects of a long command are not among the pending writes, so they are visible only once they are applied.
  const auto is_proposed = [](const auto& waiting) { return waiting.second.proposed; };
  if (queues_.conflicts(call) && std::ranges::any_of(queues_.all(), is_proposed)) return true;
  // A transaction that has not prepared here cannot have committed anywhere, so MGET simply comes before it.
  const LockTable::Holder* holder = locks_.empty() ? nullptr : locks_.conflicting_holder(call.argv[1], true);
  return holder != nullptr && holder->intent_order != 0 && !CAIRN_PLANTED("unlocked-read-ignores-intent");
}

void UnlockedReads::when_unblocked(const CommandCall& call, std::weak_ptr<void> wanted, Task task) {
  waiters_.push_back({OwnedCommand(call), std::move(wanted), std::move(task)});
}

void UnlockedReads::run_unblocked_waiters() {
  std::vector<std::string_view> argv;
  for (Waiter& waiter : std::exchange(waiters_, {})) {
    if (waiter.wanted.expired()) continue;
    is_blocked(waiter.command.call(argv)) ? waiters_.push_back(std::move(waiter)) : waiter.task();
  }
}

Evaluation UnlockedReads::evaluate(const CommandCall& call, RespWriter& reply, uint64_t time_ms,
                                   EvaluationState* fetched) {
  Evaluator& evaluator = runner_.evaluator();
  if (call.target.trace != 0) [[unlikely]]
    evaluator.traced_reads().begin(replica_.traces, replica_.range, call);
  const size_t start = reply.size();
  Evaluation result = evaluator.evaluate(call, reply, time_ms, fetched, false);
  if (result.has_turn) evaluator.memory().turn() = {};
  // Under the fence of an import, a read answers nil for an expired key without deleting it. The callers have to learn
  // of the expiry all the same, because they also ask about times in the future.
  if (result.outcome == Evaluation::Outcome::kReplied && result.wrote) {
    reply.rollback(start);
    result.outcome = Evaluation::Outcome::kWouldWrite;
  }
  return result;
}

// False: the last evaluation has missed more than single rows.
bool UnlockedReads::take_missing_rows(Pass& pass) {
  EvaluationState unused;
  storage::FetchRequest request = runner_.evaluator().take_fetch_request(unused);
  if (request.rows.empty() || !request.prefixes.empty()) return false;
  std::ranges::move(request.rows, std::back_inserter(pass.missing_rows));
  return true;
}

// A key that can be read at a later time without deleting anything has the same value now.
UnlockedReads::Outcome UnlockedReads::read(const CommandCall& call, RespWriter& reply, Pass& pass,
                                           EvaluationState* fetched) {
  Evaluation result;
  while (true) {
    result = evaluate(call, reply, std::max(pass.time_ms, pass.alive_until_ms), fetched);
    if (result.outcome == Evaluation::Outcome::kReplied) break;
    if (result.outcome == Evaluation::Outcome::kNeedsRows && take_missing_rows(pass)) return Outcome::kCold;
    if (std::exchange(pass.alive_until_ms, 0) <= pass.time_ms) return Outcome::kNeedsLocks;
  }
  if (!runner_.evaluator().take_notices().empty()) return Outcome::kNeedsLocks;
  pass.seen_batch = std::max(pass.seen_batch, result.seen_batch);
  if (!CAIRN_PLANTED("follower-misses-shown-rows")) shown_batch_ = std::max(shown_batch_, result.seen_batch);
  pass.lookups.hits += result.lookups.hits;
  pass.lookups.misses += result.lookups.misses;
  replica_.metrics.evaluations.add_owned();
  if (replica_.uses.active() && result.lookups.misses == 0) [[unlikely]]
    replica_.uses.note(call, false, {});
  return Outcome::kReplied;
}

ReadMark UnlockedReads::mark(const Pass& pass) {
  return {.range = replica_.range,
          .term = replica_.core().term().value,
          .leadership = replica_.leaderships,
          .run = writes_.mark(),
          .seen_batch = pass.seen_batch,
          .alive_until_ms = pass.alive_until_ms};
}

bool UnlockedReads::is_unwritten_since(const ReadMark& mark, const CommandCall& call) {
  if (mark.range != replica_.range || mark.term != replica_.core().term().value ||
      mark.leadership != replica_.leaderships)
    return false;
  key_prefix_.clear();
  sharding::append_key_prefix(key_prefix_, call.place.keyspace, call.place.slot, call.argv[1]);
  return !writes_.was_written_since(key_prefix_, mark.run);
}

bool UnlockedReads::validate(const ReadMark& mark, const CommandCall& call, uint64_t time_ms) {
  if (CAIRN_PLANTED("unlocked-read-not-validated")) return true;
  if (!is_unwritten_since(mark, call) || is_blocked(call)) return false;
  if (time_ms <= mark.alive_until_ms) return true;
  const CommandSpec& exists = spec_of(KeyCommand::kExists);
  const std::array argv{exists.name, call.argv[1]};
  std::string bytes;
  RespWriter reply(bytes, call.proto);
  return evaluate({&exists, argv, call.place, call.proto, {}}, reply, time_ms, nullptr).outcome ==
         Evaluation::Outcome::kReplied;
}

// As in ProposalBatcher::settle_read(), the clock is asked after the rows.
bool UnlockedReads::is_confirmed(uint64_t seen_batch, const ReplyTarget& target) {
  if (seen_batch > runner_.batches().done() || !replica_.may_read_by_lease(replica_.loop.now())) return false;
  replica_.metrics.reads_by_lease.add_owned();
  replica_.trace(target, {TraceStepKind::kLeaseValid});
  return true;
}

void UnlockedReads::confirm(uint64_t seen_batch, ReplyTarget target, const std::shared_ptr<Readers>& readers) {
  ProposalBatcher& batches = runner_.batches();
  // Like the steps of a transaction, it waits for a majority, whatever the durability of the keyspace is.
  target.consistency = replica_.log.rule().mode == Durability::kQuorum ? Consistency::kDefault : Consistency::kQuorum;
  const std::array argv{kReadKeysCommand.name, std::string_view()};
  std::string bytes(kConfirmed);
  RespWriter reply(bytes, 2);
  const CommandCall call{&kReadKeysCommand, argv, {replica_.shape.keyspace_id, 0}, 2, target};
  if (batches.settle_read(call, reply, 0, batches.next_order(), std::min(seen_batch, batches.newest())) ==
      ReplyDelivery::kWritten)
    return replica_.replies.deliver(target, kConfirmed);
  if (!replica_.may_read_at_once()) last_confirmation_ = {batches.unbegun_round(), seen_batch, readers};
}

std::shared_ptr<UnlockedReads::Readers> UnlockedReads::find_open_confirmation(uint64_t seen_batch) {
  const ProposalBatcher& batches = runner_.batches();
  const Confirmation& last = last_confirmation_;
  if (last.round == 0 || seen_batch > std::max(last.seen_batch, batches.done()) ||
      last.round != batches.unbegun_round())
    return nullptr;
  const std::shared_ptr<Readers> readers = last.readers.lock();
  return readers && !readers->empty() ? readers : nullptr;
}

}  // namespace cairn::server
