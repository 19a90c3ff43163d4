// Commands that wait: for rows from disk, for memory, for the log, or for another one that shares a key.
#include <fmt/format.h>

#include <algorithm>
#include <ranges>

#include "base/assert.h"
#include "base/plant.h"
#include "server/call/command_sink.h"
#include "server/call/outcome.h"
#include "server/call/transaction_steps.h"
#include "server/commands/databases.h"
#include "server/commands/eviction.h"
#include "server/replica/evaluation/detached_command.h"
#include "server/replica/leadership.h"
#include "server/resp/messages.h"

namespace cairn::server {
namespace {
// Ready commands run for at most this time and number. Then the event loop does other work.
constexpr Duration kSliceMax = 4 * kMillisecond;
constexpr size_t kCommandsAtOnce = 1000;
constexpr Duration kReassureEvery = kSecond;
// Once FLUSHDB or SWAPDB has restarted a command this often, further ones wait for it.
constexpr uint32_t kVoidedMax = 2;

size_t argument_bytes(const CommandCall& call) {
  size_t bytes = 0;
  for (const std::string_view argument : call.argv) bytes += argument.size();
  return bytes;
}

// Whether a script that has begun with a deletion may add data, although the disk is full.
bool may_finish_scripts(const ReplicaState& replica) {
  return !replica.admission.has_room() && replica.admission.deletion_room() == DeletionRoom::kLeft;
}
}  // namespace

CommandRunner::CommandRunner(ReplicaState& replica, Leadership& leadership)
    : replica_(replica),
      leadership_(leadership),
      evaluator_(replica.tablet, replica.shape, replica.options, replica.loop,
                 {leadership.term(), ++replica.leaderships, replica.audience.get(),
                  replica.convergent() ? &replica.host.row_steps() : nullptr,
                  [this](std::string_view key) { return is_free(key, evaluating_); },
                  [this] { return background_.may_list_keys_on_loop(evaluating_, *evaluating_for_); },
                  [&replica](const CommandCall& call, const EntryEffects& effects) {
                    return admit_effects(replica, call, effects);
                  },
                  replica.script_us, replica.evaluations, &replica.uses}),
      batches_(replica, evaluator_, leadership.gate(), life_, [&leadership] { leadership.give_up_pending(); }),
      participant_(replica, *this, queues_, leadership.term()) {}

void CommandRunner::stop_and_collect_unproposed(ReplyGate::Leftovers& leftovers) {
  replica_.receipts.drop_unapplied_receipts();
  replica_.write_receipts.drop_unapplied_receipts();
  ++replica_.leaderships;  // This invalidates every WATCH that began under this runner.
  ++replica_.evaluations;
  life_.end();
  for (auto& [id, waiting] : queues_.take_all()) {
    background_.end(waiting);
    if (!waiting.proposed) leftovers.again.push_back({waiting.order, std::move(waiting.command)});
  }
  internal_.end(leftovers);
  participant_.hand_over_key_change_waiters(leftovers);
}

bool CommandRunner::leads() const { return !ended() && leadership_.leads(); }

bool CommandRunner::log_is_full() const {
  // A write that could not be admitted anyway is not evaluated. A step of an eventually consistent range cannot wait
  // once it has begun, so it is taken for large.
  const bool waits_for_disk =
      !replica_.admission.has_ample_room(0) && replica_.range.value != 0 &&
      replica_.admission.must_wait_for_disk(
          replica_.self, replica_.convergent() ? replica_.options.batch_bytes_max : held_entry_bytes_);
  return background_.has_ready() || waits_for_disk ||
         !replica_.core().has_room(batches_.open_bytes() + replica_.options.batch_bytes_max);
}

bool CommandRunner::is_idle() const {
  return queues_.all().empty() && write_stager_.swept() && participant_.idle() &&
         batches_.feed().has_current_settings() && replica_.tablet.row_sum().expiring == 0 &&
         (replica_.shape.index_version == 0 || maintained_ == index_state());
}

const BlockedClientQueues& CommandRunner::blocked_clients() const { return leadership_.blocking().waiters(); }

Replica::Backlog CommandRunner::backlog() const {
  return {batches_.pending_bytes(), background_.script_count(), blocked_clients().size(), write_stager_.writes_chunks(),
          replica_.shape.feed.empty() ? nullptr : &batches_.feed()};
}

std::string CommandRunner::waiting_text() const {
  const auto fetches = [](const auto& waiting) { return waiting.second.waits_for == WaitsFor::kRows; };
  const ReplyGate& gate = leadership_.gate();
  return fmt::format("batch {} done {} rounds {} (asked {}, done {}) rows {} (fetching {})",
                     evaluator_.pending().batch_number(), batches_.done(), gate.rounds(), replica_.last_round,
                     gate.done_round(), queues_.all().size(), std::ranges::count_if(queues_.all(), fetches));
}

void CommandRunner::send_queue_keepalives() {
  const Instant now = replica_.loop.now();
  if (queues_.all().empty() || now < reassured_at_ + kReassureEvery || CAIRN_PLANTED("deadline-counts-queueing"))
    return;
  reassured_at_ = now;
  for (const ReplyTarget& target : queues_.keepalive_targets(now - kReassureEvery, batches_.feed().holds_writes()))
    replica_.replies.send_queued_keepalive(target);
}

void CommandRunner::continue_waiting_work() {
  participant_.unlocked_reads().wake_unblocked_reads();
  if (has_ready()) run_ready_commands();
  background_.propose_finished_evaluations();
  if (queues_.held(WaitsFor::kLog) > 0) resume_waiting_for_log();
  if (queues_.held(WaitsFor::kAdmission) > 0 && replica_.admission.admit_or_hold_writes(replica_.self) &&
      replica_.admission.has_memory_for_large_write())
    resume_held();
  write_stager_.advance_staged_writes();
  participant_.retry_lock_waiters();
  leadership_.blocking().serve(*this);
}

// Returns null if too many commands wait already. `reply` has the error then.
WaitingCommand* CommandRunner::enqueue(const CommandCall& call, RespWriter& reply) {
  WaitingCommand* waiting = queues_.add(call);
  if (waiting == nullptr) {
    reply.error(kBusy);
    return nullptr;
  }
  waiting->order = batches_.next_order();
  waiting->arrived = replica_.loop.now();
  waiting->data_epoch = evaluator_.epochs().last();
  waiting->databases = only_database(call.place.database);
  return waiting;
}

bool CommandRunner::is_evaluation_outdated(const WaitingCommand& waiting) const {
  const DatabaseChangeTracker& epochs = evaluator_.epochs();
  return epochs.changed_since(waiting.databases, waiting.data_epoch) ||
         (waiting.maps_databases && epochs.last() != waiting.data_epoch);
}

// Before an evaluation, drops the rows and chunks of the command that have become outdated. False: the command has to
// wait behind a FLUSHDB or SWAPDB, and runs again afterwards.
bool CommandRunner::drop_outdated_state(WaitingCommand& waiting) {
  if (waiting.data_epoch == evaluator_.epochs().last()) return true;
  const bool voided = is_evaluation_outdated(waiting), overtaken = waiting.data_epoch == 0;
  waiting.data_epoch = evaluator_.epochs().last();
  waiting.state.fetched.forget(kDatabasesRow);
  if (!voided) return true;
  if (!CAIRN_PLANTED("fetched-row-survives-clear")) waiting.state.forget_rows();
  if (!CAIRN_PLANTED("chunks-survive-clear")) write_stager_.discard_chunks(waiting);
  return overtaken || ++waiting.voided < kVoidedMax || claim_keys(waiting, {std::string(kDatabasesRow)});
}

bool CommandRunner::claim_keys(WaitingCommand& waiting, const KeyNames& keys, bool validated) {
  if (CAIRN_PLANTED("script-ignores-queues")) return true;
  const bool locked = std::ranges::any_of(keys, [&](const std::string& key) { return participant_.locks(key); });
  const CommandQueues::Claim claim = queues_.claim_additional_keys(waiting, keys);
  if (!locked && (claim == CommandQueues::Claim::kFree || (validated && claim == CommandQueues::Claim::kOvertook)))
    return true;
  if (locked) waiting.data_epoch = 0;
  restart_after_pending_writes(waiting);
  return false;
}

// Runs the command again once all pending writes are applied. Those of a background command are not in the overlay, so
// they are visible only then.
void CommandRunner::restart_after_pending_writes(WaitingCommand& waiting) {
  waiting.waits_for = WaitsFor::kBatch;
  replica_.loop.run_later(life_.guard([this, id = waiting.id] {
    batches_.after(batches_.newest(), with_waiting(id, this, &CommandRunner::start_again));
  }));
}

void CommandRunner::await_memory(WaitingCommand& waiting, uint64_t bytes) {
  waiting.waits_for = WaitsFor::kMemoryBudget;
  replica_.trace_wait(waiting.command.target(), "space in the memory budget");
  evaluator_.memory().budget().queue_for_command_memory(
      bytes, life_.guard([this, id = waiting.id](MemoryReservation turn) {
        WaitingCommand* admitted = queues_.find(id);
        if (admitted == nullptr) return;
        replica_.touch();
        if (turn.bytes() == 0) return reply_and_finish(*admitted, error_reply(evaluator_.memory().refuse()));
        if (admitted->detached) {
          admitted->waits_for = WaitsFor::kBackground;
          admitted->detached = admitted->detached->again(std::move(turn));
          return background_.run_background_step(*admitted);
        }
        admitted->state.turn = std::move(turn);
        start_again(*admitted);
      }));
}

void CommandRunner::fail_command_on_read_error(WaitingCommand& waiting, const Error& error) {
  // A replica with corrupt files is about to give up its leadership, and the next leader will run the command.
  const bool damage = error.code == ErrorCode::kCorruption;
  if (damage && replica_.core().configuration().voters.size() > 1) return;
  reply_and_finish(waiting, read_error_reply(error));
}

std::string read_error_reply(const Error& error) {
  return "-ERR reading the key from disk failed: " + to_string(error) + "\r\n";
}

// Runs the command again, as soon as no earlier command holds one of its keys.
void CommandRunner::start_again(WaitingCommand& waiting) {
  CAIRN_ASSERT_MSG(!waiting.proposed, "a command whose effects are in the log would run again");
  background_.discard_evaluation(waiting);
  waiting.waits_for = WaitsFor::kNothing;
  queues_.make_ready(waiting.id);
  run_ready_commands();
}

// Runs the ready commands in a loop with a time limit. Each one may unblock the next, and thousands may wait for one
// key, so recursion would overflow the stack. During a leadership transfer they all stay queued. If one were rerouted
// alone and the transfer failed, it would return behind later commands of its connection.
void CommandRunner::run_ready_commands() {
  if (running_ready_ || later_) return;
  running_ready_ = true;
  const Instant began = replica_.loop.now();
  for (size_t run = 0; queues_.any_ready() && (leads() || CAIRN_PLANTED("one-command-handed-back")); ++run) {
    if (run == kCommandsAtOnce || replica_.loop.now() - began > kSliceMax) {
      schedule_ready_commands();
      break;
    }
    if (WaitingCommand* waiting = queues_.pop_ready_command()) evaluate_waiting_command(*waiting);
    leadership_.blocking().serve(*this);
  }
  running_ready_ = false;
}

void CommandRunner::schedule_ready_commands() {
  if (std::exchange(later_, true)) return;
  replica_.loop.run_later(life_.guard([this] {
    later_ = false;
    replica_.touch();
    run_ready_commands();
  }));
}

void CommandRunner::evaluate_waiting_command(WaitingCommand& waiting) {
  if (CAIRN_PLANTED("one-command-handed-back") && !leads()) {
    std::vector<std::string_view> argv;
    const OwnedCommand command = std::move(waiting.command);
    remove_command_and_run_next(waiting);
    replica_.replies.redispatch(command.call(argv), replica_.range);
    return;
  }
  begin_turn();
  if (!drop_outdated_state(waiting)) return;
  // Chunks are incomplete if the replica could not propose for a while, as during a failed leadership transfer.
  const bool broken_off = std::ranges::any_of(waiting.state.chunked, [](const LongString& t) { return !t.complete(); });
  if (broken_off) write_stager_.discard_chunks(waiting);
  std::vector<std::string_view> argv;
  const CommandCall call = waiting.command.call(argv);
  if (participant_.holds_back(call, &waiting)) return participant_.wait_for_lock_or_fail(waiting);
  std::string bytes;
  RespWriter reply(bytes, call.proto);
  if (counts_keys(call)) {
    if (internal_.count_keys(call, reply) == ReplyDelivery::kWritten) return reply_and_finish(waiting, bytes);
    return ended() ? void() : remove_command_and_run_next(waiting);
  }
  if ((call.spec->flags & kWrite) != 0 && log_is_full()) return queues_.hold(waiting, WaitsFor::kLog);
  // A command whose long strings are already in the log only writes references, so it does not count as large.
  const bool hold_back = waiting.state.chunked.empty()
                             ? must_throttle(call)
                             : !replica_.admission.admit_or_hold_writes(replica_.self) && can_store();
  if (hold_back) return queues_.hold(waiting, WaitsFor::kAdmission);
  if ((call.spec->flags & (kRunsScripts | kCarriesTransaction)) != 0) update_disk_state(replica_, evaluator_);
  if (waiting.state.overdue) return expiry_.delete_expired_fields_and_retry(waiting, *waiting.state.overdue);
  if (!waiting.state.on_loop && background_.is_too_large_for_loop(call)) return background_.detach(waiting);
  const bool replied = evaluate(call, reply, &waiting) == ReplyDelivery::kWritten;
  if (ended()) return;
  if (replied) return reply_and_finish(waiting, bytes);
  if (waiting.waits_for == WaitsFor::kNothing) remove_command_and_run_next(waiting);
}

namespace {
// A leader whose flushes fail hands its range over within two seconds, and the log keeps its writes meanwhile. So it
// refuses none during the first retries of the flush, which take three seconds.
bool may_hand_over_soon(const ReplicaState& replica) {
  constexpr uint32_t kFailuresBeforeRefusal = 3;
  if (replica.core().configuration().voters.size() == 1) return false;
  const storage::TabletHealth health = replica.tablet.stats().health;
  return health.condition == storage::TabletCondition::kReadOnly && health.failures < kFailuresBeforeRefusal;
}
}  // namespace

StorageRefusal storage_refusal(const ReplicaState& replica) {
  if (!replica.admission.has_room()) return StorageRefusal::kOwnDisk;
  if (!replica.tablet.writable() && !may_hand_over_soon(replica)) return StorageRefusal::kUnwritable;
  return replica.copies_full ? StorageRefusal::kOtherDisks : StorageRefusal::kNone;
}

EntryVerdict admit_entry(const ReplicaState& replica, const EntryDemand& entry) {
  const bool finishes = entry.kind == EntryDemand::Kind::kFinishes;
  if (entry.kind != EntryDemand::Kind::kDeletes && !(finishes && may_finish_scripts(replica))) {
    if (const StorageRefusal refusal = storage_refusal(replica); refusal != StorageRefusal::kNone) return {refusal};
  }
  // The cluster's metadata must change even on full disks, or no replica could move away from them.
  if (replica.range.value == 0 || replica.admission.has_ample_room(entry.bytes)) return {};
  if (finishes && CAIRN_PLANTED("script-size-ignored")) return {};
  return replica.admission.admit_by_size(replica.self, entry);
}

EntryVerdict admit_effects(const ReplicaState& replica, const CommandCall& call, const EntryEffects& effects) {
  // In the usual case, the kind of the entry does not matter.
  if (replica.admission.has_ample_room(stored_bytes_of(call, effects)) &&
      storage_refusal(replica) == StorageRefusal::kNone)
    return {};
  return is_always_admitted(*call.spec) ? EntryVerdict() : admit_entry(replica, demand_of(call, effects));
}

void update_disk_state(ReplicaState& replica, Evaluator& evaluator) {
  CacheState& state = replica.retention.cache;
  state.storage_refusal = storage_refusal(replica);
  state.may_finish = may_finish_scripts(replica);
  evaluator.set_retention(replica.retention);
}

// On a full disk nothing is throttled: the command may delete data, and is refused after its evaluation otherwise.
bool CommandRunner::must_throttle(const CommandCall& call) {
  if ((call.spec->flags & kDenyOom) == 0) return batches_.feed().holds(*call.spec) && can_store();
  if (!replica_.admission.admit_or_hold_writes(replica_.self)) return can_store();
  return argument_bytes(call) > replica_.options.batch_bytes_max && !replica_.admission.has_memory_for_large_write() &&
         can_store();
}

void CommandRunner::resume_held() {
  // A large write may be held again at once. It keeps its place before the writes that were not tried.
  for (size_t left = queues_.held(WaitsFor::kAdmission); left > 0 && queues_.held(WaitsFor::kAdmission) > 0; --left) {
    if (can_store() && !replica_.admission.admit_or_hold_writes(replica_.self)) {
      queues_.rotate_admission_queue(left);
      break;
    }
    if (WaitingCommand* waiting = queues_.pop_held_command(WaitsFor::kAdmission)) start_again(*waiting);
  }
  if (write_stager_.has_work() || background_.has_ready() || (queues_.held(WaitsFor::kLog) > 0 && !log_is_full()))
    replica_.touch();
}

// Runs the writes that have waited for commits, until the log is full again.
void CommandRunner::resume_waiting_for_log() {
  const Instant began = replica_.loop.now();
  while (queues_.held(WaitsFor::kLog) > 0 && !log_is_full() && !later_) {
    if (replica_.loop.now() - began > kSliceMax) return schedule_ready_commands();
    held_entry_bytes_ = 0;
    if (WaitingCommand* waiting = queues_.pop_held_command(WaitsFor::kLog)) start_again(*waiting);
  }
}

void CommandRunner::reply_and_finish(WaitingCommand& waiting, std::string_view reply) {
  CAIRN_ASSERT_MSG(!waiting.proposed, "the reply gate answers this command too");
  const uint64_t id = waiting.id;
  if (outcome_of(reply) == Outcome::kNotApplied && waiting.command.target().session() != 0 &&
      !is_transaction_step(*waiting.command.spec()))
    hand_back_commands_behind(waiting);
  replica_.replies.deliver(ReplyTarget(waiting.command.target()), reply);
  // The receiver may have run a command that ended the leadership.
  if (WaitingCommand* answered = queues_.find(id)) remove_command_and_run_next(*answered);
}

void CommandRunner::remove_command_and_run_next(WaitingCommand& waiting) {
  write_stager_.discard_chunks(waiting);
  background_.end(waiting);
  queues_.remove(waiting);
  run_ready_commands();
}

void CommandRunner::withdraw(const ClosedClients& clients) {
  const std::vector<uint64_t> ids = queues_.commands_of_closed_clients(clients);
  if (ids.empty()) return;
  const std::string error = error_reply(kClientClosed);
  // In reverse order, so that removing one command does not start another that is about to be withdrawn.
  for (const uint64_t id : std::views::reverse(ids)) {
    WaitingCommand* waiting = queues_.find(id);
    if (waiting == nullptr) continue;  // leadership was lost meanwhile
    const ReplyTarget target = waiting->command.target();
    remove_command_and_run_next(*waiting);
    replica_.replies.deliver(target, error);
  }
  queues_.prune_removed_command_ids();
}

}  // namespace cairn::server
