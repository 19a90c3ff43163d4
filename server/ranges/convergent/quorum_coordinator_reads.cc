// The read quorum. The other replicas get the hash of the row here, and send theirs only if it differs.
#include <algorithm>

#include "base/checksum.h"
#include "server/call/trace/trace_recorder.h"
#include "server/ranges/convergent/quorum_coordinator.h"

namespace cairn::server {
namespace {
constexpr Duration kSpeculateAfterMin = 2 * kMillisecond, kSpeculateAfterMax = 40 * kMillisecond;
constexpr Duration kSlowFor = kSecond;
}  // namespace

void QuorumCoordinator::begin_quorum_read(const CallPointer& call, ConvergentRange& range) {
  call->enter_phase(Call::Phase::kReading);
  call->asked = call->answered = {exchange_.own_node_id()};
  if ((call->command.spec()->flags & kWrite) != 0 && has_quorum(range, *call))
    return evaluate_on_local_replica(call, range);
  range.copy->read_row(
      call->key,
      [this, call, &range, round = call->round](std::string_view row) {
        if (call->round == round &&
            (!needs_background_evaluation(*call, range, row) || admit_or_queue_large_call(call)))
          call->row = row;
      },
      [this, call, round = call->round](std::string_view error) {
        if (call->round != round) return;
        error.empty() ? advance_quorum_read(call, false) : retry_later(call, &QuorumCoordinator::begin_call_attempt);
      },
      call->trace());
}

void QuorumCoordinator::advance_quorum_read(const CallPointer& call, bool failed) {
  ConvergentRange* range = ranges_.find_and_refresh(call->range);
  if (range == nullptr || range->replicas.epoch != call->epoch || !range->coordinates())
    return retry_later(call, &QuorumCoordinator::begin_call_attempt);
  if (!has_quorum(*range, *call)) {
    send_read_requests(call, *range, failed);
    if (call->outstanding == 0) retry_later(call, &QuorumCoordinator::begin_call_attempt);
    return;
  }
  trace_quorum_met(*call, "read");
  if (call->others.empty() && (call->command.spec()->flags & kWrite) == 0) {
    answer_read_without_repair(call, *range);
  } else {
    evaluate_on_local_replica(call, *range);
  }
}

void QuorumCoordinator::send_read_requests(const CallPointer& call, ConvergentRange& range, bool all) {
  const consensus::Quorum quorum = ranges_.quorum_for_consistency(range, call->level(), true);
  const std::vector<NodeId>& replicas = range.replicas.all;
  consensus::Quorum::Nodes asked = 0;
  for (const NodeId node : call->asked) asked |= bit_of(range.replicas, node);
  const Instant now = loop_.now();
  const bool first = call->asked.size() == 1;
  Note request{Note::Kind::kRead, range.id, call->epoch, 0, hash64(call->row), call->key};
  request.trace = call->trace();
  for (size_t i = 0; i < 2 * replicas.size(); ++i) {
    const NodeId node = replicas[(range.id.value + i) % replicas.size()];
    const consensus::Quorum::Nodes bit = bit_of(range.replicas, node);
    const auto slow = slow_until_.find(node);
    const bool waits = i < replicas.size() && slow != slow_until_.end() && now < slow->second;
    if (waits || !quorum.is_helped_by_adding(all ? 0 : asked, bit) || (asked & bit) != 0) continue;
    const auto answered = [this, call, round = call->round](const Note& answer, const Source& source) {
      if (call->round == round) on_read_answer(call, answer, source);
    };
    if (!exchange_.try_send_request(node, request, answered)) continue;
    asked |= bit;
    call->asked.push_back(node);
    ++call->outstanding;
  }
  if (first) metrics_.rounds.add_owned();
  if (!first || call->asked.size() == replicas.size()) return;
  call->asked_at = now;
  const Duration patience = std::clamp(4 * usual_read_, kSpeculateAfterMin, kSpeculateAfterMax);
  speculations_.push_back({now + patience, call, call->round});
  if (!std::exchange(speculating_, true)) loop_.run_after(patience, [this] { hedge_slow_reads(); });
}

void QuorumCoordinator::on_read_answer(const CallPointer& call, const Note& answer, const Source& source) {
  --call->outstanding;
  note_fence_of_replica(*call, answer.fence_index());
  if (!answer.refused()) call->answered.push_back(source.node);
  if (answer.kind == Note::Kind::kDone) call->others.emplace_back(source, answer.body);
  if (call->asked_at != 0) usual_read_ += (loop_.now() - call->asked_at) / 64 - usual_read_ / 64;
  advance_quorum_read(call, answer.refused());
}

// A read that takes four times as long as usual asks the other replicas too.
void QuorumCoordinator::hedge_slow_reads() {
  const Instant now = loop_.now();
  for (; !speculations_.empty() && speculations_.front().at <= now; speculations_.pop_front()) {
    const CallPointer call = speculations_.front().call.lock();
    ConvergentRange* range =
        call && call->round == speculations_.front().round ? ranges_.find_and_refresh(call->range) : nullptr;
    if (range == nullptr || range->replicas.epoch != call->epoch) continue;
    for (const NodeId node : call->asked) {
      if (std::ranges::count(call->answered, node) == 0) slow_until_[node] = now + kSlowFor;
    }
    const size_t before = call->asked.size();
    send_read_requests(call, *range, true);
    if (call->asked.size() > before) metrics_.speculative_reads.add_owned();
  }
  speculating_ = !speculations_.empty();
  if (speculating_)
    loop_.run_after(std::max(speculations_.front().at - now, kMillisecond), [this] { hedge_slow_reads(); });
}

}  // namespace cairn::server
