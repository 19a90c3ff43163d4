// The command itself, and the write quorum. A read repair is a write that changes nothing.
#include <algorithm>

#include "base/checksum.h"
#include "base/plant.h"
#include "server/call/outcome.h"
#include "server/call/trace/trace_recorder.h"
#include "server/cluster/state/data_plane_metrics.h"
#include "server/commands/fence.h"
#include "server/commands/import.h"
#include "server/commands/rows/level.h"
#include "server/ranges/convergent/quorum_coordinator.h"
#include "server/ranges/convergent/quorum_room.h"
#include "server/ranges/convergent/values/key_commands.h"
#include "server/ranges/convergent/values/versioned_row.h"
#include "server/resp/messages.h"

namespace cairn::server {

// The fence under which commands run here. The local replica may know of a restore that the node's metadata lacks.
uint64_t QuorumCoordinator::fence_of(const ConvergentRange& range) {
  const uint64_t import = host_.fences().active_import_id(range.keyspace);
  if (is_load(import) || range.copy->fence_index() <= host_.fences().known_system_index()) return import;
  // A restore that this node knows may have begun to load since.
  const uint32_t level = exchange_.cluster_level();
  return import != 0 && level < kLoadsLevel ? import : fence_of_lagging_node(import, level);
}

void QuorumCoordinator::note_fence_of_replica(Call& call, LogIndex fence_index) {
  if (fence_index <= call.replica_fence) return;
  call.replica_fence = fence_index;
  if (ConvergentReplica* copy = ranges_.local_replica_of(call.range)) copy->raise_fence_index(fence_index);
}

void QuorumCoordinator::evaluate_on_local_replica(const CallPointer& call, ConvergentRange& range) {
  call->enter_phase(Call::Phase::kWriting);
  call->evaluated = false;
  call->outstanding = 1;
  // The local edit cannot be undone, so the other replicas must be known to have room before it.
  if (!call->wrote && (call->command.spec()->flags & kWrite) != 0 && call->use() == StepUse::kAdds &&
      !fits_on_every_peer(node_, call->added_bytes()) &&
      is_too_large_for_quorum(node_, range, ranges_.quorum_for_consistency(range, call->level(), false),
                              call->added_bytes()))
    return on_local_write_done(call, call->round, error_reply(error_for(StorageRefusal::kOtherDisks)));
  if (call->admitted) return evaluate_in_background(call, range);
  range.copy->change(
      call->key, call->use(),
      [this, call, round = call->round](std::string_view own) {
        return call->round == round ? apply_to_local_row(call, own) : std::nullopt;
      },
      [this, call, round = call->round](std::string_view error) { on_local_write_done(call, round, error); },
      call->writer, call->trace(), call->added_bytes());
}

bool QuorumCoordinator::may_edit_local_row(const Call& call, const ConvergentRange& range) const {
  return range.replicas.epoch == call.epoch && range.coordinates() &&
         std::ranges::all_of(call.others, [&](const auto& other) { return range.accepts_rows_from(other.first); });
}

// Applies the command to the local row `own`. A call that turns out to be large changes nothing here, and restarts in
// the background.
std::optional<std::string> QuorumCoordinator::apply_to_local_row(const CallPointer& call, std::string_view own) {
  const ConvergentRange& range = *ranges_.find_and_refresh(call->range);
  if (!may_edit_local_row(*call, range)) return std::nullopt;
  if (!needs_background_evaluation(*call, range, own))
    return record_result_and_replicate(
        call, own,
        merge_rows_and_run_command(call->command.call(argv_), own, call->others, make_key_context(*call, range)));
  if (admit_or_queue_large_call(call)) schedule_call_restart(call);
  return std::nullopt;
}

// Sends the new row to the other replicas at once, so that their disk writes overlap with the local one.
std::optional<std::string> QuorumCoordinator::record_result_and_replicate(const CallPointer& call, std::string_view own,
                                                                          KeyRun run) {
  ConvergentRange& range = *ranges_.find_and_refresh(call->range);
  // A write that is refused when it is repeated with a new timestamp has still been applied once.
  call->reply = call->wrote && run.reply.starts_with('-') ? std::string(kNoWriteQuorum) : std::move(run.reply);
  call->evaluated = true;
  call->wrote = call->wrote || run.wrote;
  call->actor = range.copy->actor();
  if (run.next) call->written_hash = hash64(*run.next);
  const bool repairs = !call->others.empty() && (run.next || !own.empty());
  if (repairs) {
    metrics_.read_repairs.add_owned();
    ++keyspace_counters_for_range(call->range).repairs;
    for (const auto& [source, row] : call->others) {
      ranges_.record_protocol_event(range.id, {EventKind::kReadRepair, source.node});
      add_trace_event(*call, {EventKind::kReadRepair, source.node});
    }
  }
  if (call->wrote || repairs) send_row_to_replicas(call, range, run.next ? *run.next : own);
  return std::move(run.next);
}

void QuorumCoordinator::send_row_to_replicas(const CallPointer& call, ConvergentRange& range, std::string_view row) {
  const uint64_t epoch = range.replicas.epoch;
  Note request{Note::Kind::kMerge, range.id,  epoch, exchange_.next_local_source_stamp(epoch).mark.sequence,
               call->writer,       call->key, row};
  request.trace = call->trace();
  call->asked = {exchange_.own_node_id()};
  for (const NodeId node : range.replicas.all) {
    if (node != exchange_.own_node_id() && std::ranges::count(call->answered, node) == 0)
      send_row_to_replica(call, node, node, request);
  }
  const consensus::Quorum quorum = ranges_.quorum_for_consistency(range, call->level(), false);
  if (!quorum.is_satisfied_by(bit_of(range.replicas, exchange_.own_node_id()))) metrics_.rounds.add_owned();
  if (!call->wrote || !range.chosen || !range.chosen->sloppy || call->level() != Consistency::kDefault) return;
  consensus::Quorum::Nodes helped = ranges_.reachable_replicas(range);
  if (quorum.is_satisfied_by(helped)) return;
  std::vector<NodeId> hint_holders = ranges_.hint_holder_candidates(range);
  request.kind = Note::Kind::kHint;
  for (const NodeId node : range.replicas.all) {
    if (hint_holders.empty() || !quorum.is_helped_by_adding(helped, bit_of(range.replicas, node))) continue;
    helped |= bit_of(range.replicas, node);
    send_row_to_replica(call, hint_holders.back(), node, request);
    hint_holders.pop_back();
  }
}

void QuorumCoordinator::send_row_to_replica(const CallPointer& call, NodeId receiver, NodeId replica,
                                            const Note& request) {
  const auto answered = [this, call, replica, round = call->round](const Note& answer, const Source& /*source*/) {
    if (answer.refused()) record_missed_write(*call, replica);
    note_fence_of_replica(*call, answer.fence_index());
    if (call->round != round) return;
    --call->outstanding;
    // A write that has not read first relies on its quorum to report newer timestamps. A replica that is still being
    // filled may lack them, so it does not count.
    const ConvergentRange* range = answer.kind == Note::Kind::kSame ? ranges_.find_and_refresh(call->range) : nullptr;
    const bool ignorant = range != nullptr && range->chosen && !range->chosen->sloppy && !call->restamped &&
                          is_blind_write(*call->command.spec(), range->chosen->siblings);
    if ((!answer.refused() && !ignorant) || CAIRN_PLANTED("refusal-counts")) call->answered.push_back(replica);
    call->newer = std::max(call->newer, answer.number);
    finish_or_retry_quorum_write(call);
  };
  if (exchange_.try_send_request(receiver, request, answered)) {
    ++call->outstanding;
  } else {
    record_missed_write(*call, replica);
  }
}

// Records that a replica has missed this write. The debt dates from when it fell silent, because it may also lack the
// writes of other coordinators since then.
void QuorumCoordinator::record_missed_write(const Call& call, NodeId replica) {
  if (ConvergentReplica* copy = ranges_.local_replica_of(call.range); copy != nullptr && call.wrote)
    copy->record_missed_writes(
        replica, std::min(call.ran_at_ms, loop_.wall_ms() - ranges_.unreachable_duration(replica) / kMillisecond));
  handoff_.add_hint(call.range, replica, call.key);
  add_trace_event(call, {EventKind::kHintNoted, replica});
}

void QuorumCoordinator::on_local_write_done(const CallPointer& call, uint64_t round, std::string_view error) {
  if (call->round != round) return;
  --call->outstanding;
  if (!call->evaluated) {
    const bool passes =
        error.empty() || outcome_of(error) == Outcome::kNotApplied || is_indeterminate(outcome_of(error));
    if (passes) return retry_later(call, &QuorumCoordinator::begin_call_attempt);
    // A read is still answered if the local disk refuses its repair.
    const ConvergentRange* range =
        (call->command.spec()->flags & kWrite) != 0 ? nullptr : ranges_.find_and_refresh(call->range);
    return range == nullptr || !range->copy ? finish_without_quorum(call, error)
                                            : answer_read_without_repair(call, *range);
  }
  if (error.empty()) call->answered.push_back(exchange_.own_node_id());
  finish_or_retry_quorum_write(call);
}

// A write that has not read first is repeated once with a higher timestamp if a replica has a newer one. Write quorums
// overlap, so it then wins over every write acknowledged before it began, regardless of clock skew.
void QuorumCoordinator::finish_or_retry_quorum_write(const CallPointer& call) {
  ConvergentRange* range = ranges_.find_and_refresh(call->range);
  // A restore has closed the keyspace since this node checked the fence. Its safety backup may lack the write.
  if (range != nullptr && range->copy) note_fence_of_replica(*call, range->copy->fence_index());
  if (call->wrote && call->fence_checked_at && *call->fence_checked_at < call->replica_fence)
    return finish_without_quorum(call, {});
  if (range == nullptr || !has_quorum(*range, *call)) {
    if (call->outstanding > 0) return;
    return call->wrote ? retry_later(call, &QuorumCoordinator::resend_local_row) : reply_and_dequeue(call, call->reply);
  }
  trace_quorum_met(*call, "write");
  const bool overtaken = call->newer != 0 && call->wrote && !CAIRN_PLANTED("no-restamp") &&
                         is_blind_write(*call->command.spec(), range->chosen && range->chosen->siblings);
  if (!overtaken || std::exchange(call->restamped, true)) return reply_and_dequeue(call, call->reply);
  metrics_.restamps.add_owned();
  begin_call_attempt(call);
}

// Sends the current local row again. It includes the write, unless the replica has restarted since.
void QuorumCoordinator::resend_local_row(const CallPointer& call) {
  ConvergentRange* range = ranges_.find_and_refresh(call->range);
  if (range == nullptr || !range->copy || range->copy->actor() != call->actor) return finish_without_quorum(call, {});
  call->enter_phase(Call::Phase::kWriting);
  call->outstanding = 1;
  range->copy->read_row(
      call->key,
      [this, call, range, round = call->round](std::string_view row) {
        if (call->round != round || range->copy->actor() != call->actor || row.empty()) return;
        // The local row may have received a newer timestamp meanwhile. The others would not report that as newer,
        // because they get it with this row. An unchanged row must not get a second timestamp: without overlapping
        // quorums, a DEL may see only the first one, and the value would come back.
        if (hash64(row) != call->written_hash) call->newer = std::max(call->newer, newest_write_timestamp(row));
        send_row_to_replicas(call, *range, row);
      },
      [this, call, round = call->round](std::string_view error) {
        on_local_write_done(call, round, call->asked.empty() ? "-" : error);
      });
}

}  // namespace cairn::server
