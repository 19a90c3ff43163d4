// Calls on large keys. Background threads run them, and only few are under way at once: each sends its whole row.
#include <utility>

#include "base/assert.h"
#include "server/cluster/state/node_state.h"
#include "server/commands/fence.h"
#include "server/ranges/convergent/quorum_coordinator.h"

namespace cairn::server {
namespace {
// Another large call is admitted while the running ones have fewer bytes than this.
constexpr size_t kLargeBytesAtOnce = 4U << 20;
// A large call may exceed its deadline by this multiple of cluster.wait_for_leader, for a minute in all by default.
constexpr uint64_t kLargeExtraWaits = 11;

// The input and output of a background evaluation. Nothing in it is shared with the event loop.
struct LargeRun {
  OwnedCommand command;
  OtherRows others;
  KeyContext context;
  KeyRun result = {};

  void run(std::string_view own) {
    std::vector<std::string_view> argv;
    result = merge_rows_and_run_command(command.call(argv), own, others, context);
  }
};
}  // namespace

// A call that has been large stays so.
bool QuorumCoordinator::needs_background_evaluation(Call& call, const ConvergentRange& range, std::string_view row) {
  if (call.large == 0)
    call.large = bytes_to_decode_in_background(call.command.call(argv_), row, call.others,
                                               range.chosen && range.chosen->siblings);
  return call.large != 0;
}

// False: the call was queued, and restarts when it is admitted.
bool QuorumCoordinator::admit_or_queue_large_call(const CallPointer& call) {
  if (call->admitted) return true;
  if (large_waiting_.empty() && large_bytes_ < kLargeBytesAtOnce) {
    large_bytes_ += call->large;
    return call->admitted = true;
  }
  call->enter_phase(Call::Phase::kWaiting);
  call->others = {};
  large_waiting_.push_back(call);
  return false;
}

// A large call waits for CPU time on several nodes. It may exceed its deadline as long as they are reachable.
bool QuorumCoordinator::may_exceed_deadline(const Call& call, Instant now) {
  if (call.large == 0 || stopped_ || now - call.deadline >= kLargeExtraWaits * node_.options.wait_for_leader)
    return false;
  const ConvergentRange* range = ranges_.find_and_refresh(call.range);
  return range != nullptr && range->coordinates() && can_reach_quorums(*range, call, true);
}

void QuorumCoordinator::schedule_call_restart(const CallPointer& call) {
  loop_.run_later([this, call, round = ++call->round] {
    if (call->round == round) begin_call_attempt(call);
  });
}

void QuorumCoordinator::release_budget_and_admit_waiters(Call& call) {
  if (!std::exchange(call.admitted, false)) return;
  CAIRN_ASSERT_MSG(large_bytes_ >= call.large, "an admitted call keeps its size");
  large_bytes_ -= call.large;
  for (; !large_waiting_.empty() && large_bytes_ < kLargeBytesAtOnce; large_waiting_.pop_front()) {
    const CallPointer& next = large_waiting_.front();
    if (next->phase == Call::Phase::kOver) continue;
    large_bytes_ += next->large;
    next->admitted = true;
    next->deadline = std::max(next->deadline, large_deadline_);
    schedule_call_restart(next);
  }
}

// Answers a read from the rows that were collected, without repairing the local one.
void QuorumCoordinator::answer_read_without_repair(const CallPointer& call, const ConvergentRange& range) {
  const auto answer = [this, call](KeyRun run) {
    call->reply = std::move(run.reply);
    call->evaluated = true;
    reply_and_dequeue(call, call->reply);
  };
  if (!needs_background_evaluation(*call, range, call->row))
    return answer(
        merge_rows_and_run_command(call->command.call(argv_), call->row, call->others, make_key_context(*call, range)));
  if (!admit_or_queue_large_call(call)) return;
  call->enter_phase(Call::Phase::kWaiting);
  const auto job = std::make_shared<LargeRun>(OwnedCommand(call->command.call(argv_)), std::move(call->others),
                                              make_key_context(*call, range));
  loop_.run_command_in_background([job, own = std::move(call->row)] { job->run(own); },
                                  [call, job, answer, round = call->round] {
                                    if (call->round == round) answer(std::move(job->result));
                                  });
}

void QuorumCoordinator::evaluate_in_background(const CallPointer& call, ConvergentRange& range) {
  const uint64_t round = call->round;
  const auto job = std::make_shared<LargeRun>(OwnedCommand(call->command.call(argv_)), call->others);
  const auto prepare = [this, call, job, round](const std::string& own) -> Task {
    const ConvergentRange& now = *ranges_.find_and_refresh(call->range);
    if (call->round != round || !may_edit_local_row(*call, now)) return nullptr;
    job->context = make_key_context(*call, now);
    return [job, &own] { job->run(own); };
  };
  const auto edit = [this, call, job, round](std::string_view own) -> std::optional<std::string> {
    const ConvergentRange& now = *ranges_.find_and_refresh(call->range);
    if (call->round != round || !may_edit_local_row(*call, now) || now.copy->actor() != job->context.actor)
      return std::nullopt;
    if (!is_same_fence(job->context.import, fence_of(now))) return std::nullopt;
    return record_result_and_replicate(call, own, std::move(job->result));
  };
  const auto stored = [this, call, round](std::string_view error) { on_local_write_done(call, round, error); };
  range.copy->queue_large_change(
      {call->key, {}, call->writer, 0, prepare, edit, stored, call->use(), call->added_bytes()});
}

}  // namespace cairn::server
