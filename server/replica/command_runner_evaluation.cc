// Commands on the leader: whether they run now, and what follows from their evaluation.
#include <algorithm>
#include <ranges>
#include <utility>

#include "server/call/convergent_row_steps.h"
#include "server/call/transaction_steps.h"
#include "server/commands/databases.h"
#include "server/commands/inner_commands.h"
#include "server/commands/keys.h"
#include "server/commands/leaving.h"
#include "server/commands/once.h"
#include "server/replica/leadership.h"
#include "server/replica/undeclared_reads.h"
#include "server/resp/messages.h"
#include "sharding/slot.h"
#include "sharding/token_keys.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
// A read that has found none of its keys is no use of them.
bool counts_as_use(const Evaluation& result) {
  return result.outcome == Evaluation::Outcome::kReplied &&
         (result.effect_bytes > 0 || result.lookups.hits > 0 || result.lookups.misses == 0);
}

// No compaction frees a token before it expires. Without a limit for each range, tokens would use up the reserve of a
// full disk, and the node could no longer delete anything.
constexpr uint64_t kOverdrawnTokenBytesMax = 64U << 10, kTokenRowOverhead = 128;

// Estimates the size of the tokens that the call stores. Returns 0 unless the round of deletions is used up.
[[gnu::always_inline]] inline uint64_t overdrawn_token_bytes(const ReplicaState& replica, const CommandCall& call) {
  const bool is_exec = (call.spec->flags & kCarriesTransaction) != 0;
  if (!is_exec && call.spec != &kShareDeletingStep) return 0;
  if (replica.admission.deletion_room() != DeletionRoom::kSpent) return 0;
  if (is_exec) {
    const std::optional<Token> token = token_of_exec(call.argv);
    return token && token->kept ? token->key.size() + token->name.size() + kTokenRowOverhead : 0;
  }
  if (call.argv.size() < TransactionStep::kWords) return 0;
  const auto share = PrepareRequest::decode(TransactionStep::of(call.argv).body);
  if (!share) return 0;
  uint64_t bytes = 0;
  storage::BatchReader reader(share->effects);
  for (storage::Op op{}; reader.next(op);) {
    if (sharding::is_token_row(op.key)) bytes += op.key.size() + kTokenRowOverhead;
  }
  return bytes;
}

// Counts the command for the planner of splits and moves. A transaction across ranges is counted by its coordinator.
inline void count_range_load(ReplicaState& replica, const CommandCall& call) {
  if (is_transaction_step(*call.spec) || (call.spec->flags & kUpkeep) != 0) return;
  if (replica.load.count(call.place.slot) && is_ordered(replica.shape.keyspace_id))
    replica.load.note_key(ordering_key(call));
  if ((call.spec->flags & kWrite) != 0) replica.load.count_write();
  replica.load.origins().count(call.target, is_attempt(*call.spec));
}
}  // namespace

void CommandRunner::begin_turn() {
  batches_.begin_turn();
  if (overdrawn_token_bytes_ != 0 && replica_.admission.deletion_room() == DeletionRoom::kLeft)
    overdrawn_token_bytes_ = 0;
  evaluator_.set_retention(replica_.retention);
  if (evaluator_.is_below_build_level()) evaluator_.set_level(replica_.host.level());
  if (!std::exchange(begun_, true)) {
    // The own-term no-op is applied, so the tablet holds every earlier counter.
    evaluator_.reserve_versions(replica_.tablet.applied().version_counter);
    write_stager_.begin();
    (void)replica_.tablet.has_due(batches_.turn_ms());  // from now on no compaction drops an expired key unannounced
    // The leader before may have committed writes without telling the caches.
    if (replica_.range.value != 0)
      replica_.host.send_notices(replica_.range, {}, {{.kind = Notice::Kind::kAllChanged}});
    if (replica_.convergent()) replica_.host.row_steps().begins(replica_.self);
    if (replica_.shape.feed.empty()) replica_.succession.is_unsettled = false;
    participant_.begin();
  }
  if (replica_.shape.index_version != 0 && std::exchange(maintained_, index_state()) != index_state())
    replica_.host.maintain_indexes(replica_.range, true);
  if (!replica_.shape.feed.empty()) [[unlikely]]
    batches_.feed().follow();
  // No key has more rows yet, and no command is about to make some: from now on each such key gets a mark.
  if (evaluator_.version_counter() == 0 && queues_.all().empty() && participant_.holds_nothing())
    evaluator_.reserve_versions(kMarkedVersions);
}

// Other indexes, an order that cuts a segment, and a flush each need a pass.
std::array<uint64_t, 3> CommandRunner::index_state() const {
  return {replica_.shape.index_version, replica_.shape.serial + (replica_.shape.generation << 32),
          evaluator_.epochs().last()};
}

storage::WriteBatch& CommandRunner::open_batch() {
  begin_turn();
  return evaluator_.pending().open_batch();
}

// The checks that a command passes on the leader, in order. Replica::execute() has checked that the range has its keys.
ReplyDelivery CommandRunner::execute(const CommandCall& call, RespWriter& reply) {
  begin_turn();
  if (is_internal(call.spec->name) || call.spec->place == CommandPlace::kEverywhere) {
    if (const InternalCommands::Handled handled = internal_.execute(call, reply)) return *handled;
  }
  count_range_load(replica_, call);
  if ((call.spec->flags & (kRunsScripts | kCarriesTransaction)) != 0) update_disk_state(replica_, evaluator_);
  // 1. A write waits while too much of the log is uncommitted, and behind the writes that already wait for that.
  const bool log_full = (call.spec->flags & kWrite) != 0 && (queues_.held(WaitsFor::kLog) > 0 || log_is_full());
  // 2. A write waits while memory is short, or while flushes, eviction or the change feed lag.
  const bool throttled = !log_full && must_throttle(call);
  // 3. A command that would take too long for the event loop goes to a background thread.
  const bool runs_long = background_.is_too_large_for_loop(call);
  // 4. A command waits for the locks of a transaction across ranges, a consistent snapshot or a long script.
  const bool locked = participant_.holds_back(call, nullptr);
  // 5. A command waits behind any waiting command that shares a key or the connection with it. If the queues are full,
  // a command that has to wait for any of the reasons 1 to 5 gets BUSY instead.
  if (log_full || throttled || runs_long || locked || queues_.conflicts(call))
    return defer(call, reply, {.log_full = log_full, .throttled = throttled, .runs_long = runs_long, .locked = locked});
  // 6. The command runs, unless evaluate_at() in commands/databases.cc refuses it for `maxmemory` or an import.
  // admit_entry() then compares its effects with the disk space. conclude() holds the reply until the commit, or queues
  // the command if it lacks rows, memory or space.
  const ReplyDelivery delivery = evaluate(call, reply, nullptr);
  if (delivery == ReplyDelivery::kDeferred)
    leadership_.blocking().serve(*this);  // A write may have woken blocked clients.
  return delivery;
}

ReplyDelivery CommandRunner::defer(const CommandCall& call, RespWriter& reply, Obstacles obstacles) {
  const auto [log_full, throttled, runs_long, locked] = obstacles;
  if (participant_.write_holder() != 0) leadership_.blocking().withdraw_early(call);
  WaitingCommand* waiting = enqueue(call, reply);
  if (waiting == nullptr) return ReplyDelivery::kWritten;
  if (call.spec == &kLockStep) participant_.limit_wait_for_reservations(*waiting);
  const char* const pace = batches_.feed().holds_writes() ? "the feed to catch up" : "a flush";
  const char* const cause = log_full ? "space in the log" : throttled ? pace : "an earlier command on its key";
  if (!runs_long && !locked) replica_.trace_wait(call.target, cause);
  if (log_full) {
    queues_.hold(*waiting, WaitsFor::kLog);
    replica_.metrics.writes_behind.add_owned();
  } else if (throttled) {
    queues_.hold(*waiting, WaitsFor::kAdmission);
    replica_.metrics.writes_held.add_owned();
  } else if (runs_long || locked) {
    start_again(*waiting);  // run_one() passes it to a background thread, or to the queue for locks.
  } else {
    fetcher_.read_ahead(call);
  }
  return ReplyDelivery::kDeferred;
}

bool CommandRunner::read_at_once(const CommandCall& call, RespWriter& reply) {
  if (!replica_.may_read_at_once()) return false;  // The evaluation would be in vain.
  begin_turn();
  if (queues_.conflicts(call) || participant_.holds_back(call, nullptr)) return false;
  const size_t reply_start = reply.size();
  if (call.target.trace != 0) [[unlikely]]
    evaluator_.traced_reads().begin(replica_.traces, replica_.range, call);
  const Evaluation result = evaluator_.read(call, reply, batches_.turn_ms());
  // As in ProposalBatcher::settle_read(): the clock is asked after the rows.
  if (result.outcome == Evaluation::Outcome::kReplied && result.seen_batch <= batches_.done() &&
      (replica_.shape.fenced.empty() || !is_error(std::string_view(reply.buffer()).substr(reply_start), kFenced)) &&
      replica_.may_read_by_lease(replica_.loop.now())) {
    replica_.metrics.evaluations.add_owned();
    replica_.metrics.reads_by_lease.add_owned();
    replica_.metrics.lookups.add(result.lookups);
    if (replica_.uses.active() && counts_as_use(result)) [[unlikely]]
      replica_.uses.note(call, false, {});
    return true;
  }
  reply.rollback(reply_start);
  return false;
}

ReplyDelivery CommandRunner::evaluate(const CommandCall& call, RespWriter& reply, WaitingCommand* waiting) {
  if (overdrawn_token_bytes_ >= kOverdrawnTokenBytesMax && overdrawn_token_bytes(replica_, call) != 0) {
    reply.error(error_for(StorageRefusal::kOwnDisk));
    return ReplyDelivery::kWritten;
  }
  if (is_attempt(*call.spec)) return leadership_.blocking().evaluate(*this, call, reply, waiting);
  if (is_transaction_step(*call.spec)) return participant_.evaluate(call, reply, waiting);
  const size_t reply_start = reply.size();
  return conclude(call, reply, reply_start, run_evaluator(call, reply, waiting), waiting);
}

Evaluation CommandRunner::run_evaluator(const CommandCall& call, RespWriter& reply, WaitingCommand* waiting) {
  evaluating_ = waiting;
  evaluating_for_ = &call.target;
  if (call.target.trace != 0) [[unlikely]]
    evaluator_.traced_reads().begin(replica_.traces, replica_.range, call);
  const auto evaluate_call = [&] {
    const bool may_write = participant_.write_holder() == 0 || is_transaction_step(*call.spec);
    return evaluator_.evaluate(call, reply, batches_.turn_ms(), waiting != nullptr ? &waiting->state : nullptr,
                               may_write);
  };
  const Evaluation result = replica_.options.checks_declared_keys
                                ? evaluate_checked(replica_, evaluator_, call, evaluate_call)
                                : evaluate_call();
  replica_.metrics.evaluations.add_owned();
  if (replica_.uses.active() && counts_as_use(result)) [[unlikely]]
    replica_.uses.note(call, result.effect_bytes > 0, evaluator_.take_used_keys());
  if (call.place.needs_all_keys && result.outcome == Evaluation::Outcome::kReplied && call.spec != &kWakeCommand)
    count_if_crossing(replica_.load, call, evaluator_.has_crossed_slots(), {result.effect_bytes, 0});
  const std::string_view batch = evaluator_.pending().batch.bytes();
  if (evaluator_.take_index_work()) replica_.host.maintain_indexes(replica_.range, false);
  if (result.effect_bytes > 0) {
    overdrawn_token_bytes_ += overdrawn_token_bytes(replica_, call);
    note_effects(call, batch.substr(batch.size() - result.effect_bytes), evaluator_.take_notices());
  }
  if (waiting != nullptr && !waiting->state.chunked.empty()) write_stager_.keep_used_chunks(*waiting);
  return result;
}

void count_if_crossing(LoadSample& load, const CommandCall& call, bool crossed_slots, RowView::Effects written) {
  std::optional<std::string_view> first;
  uint16_t slot = 0;
  for_each_key(*call.spec, call.argv, [&](std::string_view key) {
    if (!first) slot = sharding::key_slot(*(first = key));
    crossed_slots = crossed_slots || sharding::key_slot(key) != slot;
  });
  if (crossed_slots || reads_by_pattern(*call.spec))
    load.count_crossing(first.value_or(""), !written.within(kSharedEntryMax));
}

// The operations are in the open batch, or become the next one.
void CommandRunner::note_effects(const CommandCall& call, std::string_view operations, Notices notices) {
  if (BlockedClientQueues& waiters = leadership_.blocking().waiters(); !waiters.empty()) waiters.changed(operations);
  if (background_.validates_any()) background_.note_effects(operations);
  if (!participant_.idle()) participant_.note_effects(call, operations);
  participant_.unlocked_reads().note_effects(operations);
  batches_.announce(call, operations, std::move(notices));
}

// The node runs it as a transaction, which waits until the node has learned where the keys are. A transaction knows
// only database 0, and blocked clients follow by themselves.
[[gnu::cold]] bool must_follow_moved_keys(const ReplicaState& replica, const CommandCall& call,
                                          std::string_view reply) {
  const CommandSpec& spec = *call.spec;
  const ReplyTarget& target = call.target;
  const bool is_of_client = target.kind == ReplyTarget::Kind::kSession ||
                            (target.kind == ReplyTarget::Kind::kPeer && (target.session() & kStreamOfCallback) == 0);
  if (!is_error(reply, kFenced) || !is_of_client || call.place.database != 0 ||
      replica.host.level() < kDatabaseZeroLevel)
    return false;
  const auto is_of_databases = [](std::string_view queued) {
    Decoder words(queued);
    const CommandSpec* inner = find_queued_command(words.bytes());
    return inner == nullptr ||
           (inner->session == SessionCommand::kSelect ? words.bytes() != "0" : database_command(*inner) != nullptr);
  };
  const bool uses_databases = is_exec(spec) && has_databases(replica.shape) && call.argv.size() > 2 &&
                              std::ranges::any_of(call.argv.subspan(2), is_of_databases);
  return !replica.self.convergent() && can_run_as_transaction(spec) && !uses_databases;
}

// Lets the reply go, or has the command wait for what its evaluation needs.
ReplyDelivery CommandRunner::conclude(const CommandCall& call, RespWriter& reply, size_t reply_start,
                                      const Evaluation& result, WaitingCommand* waiting) {
  if (result.lacks_space) [[unlikely]]
    return ReplyDelivery::kWritten;
  if (result.outcome == Evaluation::Outcome::kReplied) {
    // A reply that waits for a commit, and the effects, hold their memory until the batch is applied.
    if (result.has_turn) [[unlikely]] {
      const bool waits = result.effect_bytes > 0 || result.seen_batch > batches_.done();
      batches_.after(waits ? batches_.newest() : 0, [turn = std::move(evaluator_.memory().turn())] {});
    }
    if (!replica_.shape.fenced.empty() && result.effect_bytes == 0 &&
        must_follow_moved_keys(replica_, call, std::string_view(reply.buffer()).substr(reply_start))) {
      reply.rollback(reply_start);
      write_leaving(reply.buffer());
      send_back(call, reply.buffer(), waiting);
      return ReplyDelivery::kWritten;
    }
    if (result.effect_bytes == 0 && leaves_slot(std::string_view(reply.buffer()).substr(reply_start)) &&
        may_leave(*call.spec)) {
      send_back(call, reply.buffer(), waiting);
      return ReplyDelivery::kWritten;
    }
    replica_.metrics.lookups.add(result.lookups);
    const uint64_t order = waiting != nullptr ? waiting->order : batches_.next_order();
    if (result.effect_bytes == 0)
      return batches_.settle_read(call, reply, reply_start, order, result.seen_batch, evaluator_.take_notices());
    replica_.admission.wrote(replica_.self, result.effect_bytes);
    batches_.park_write(call, reply, reply_start, order);
    return ReplyDelivery::kDeferred;
  }
  MemoryReservation turn = std::move(evaluator_.memory().turn());
  if (waiting == nullptr) waiting = enqueue(call, reply);
  if (waiting == nullptr) return ReplyDelivery::kWritten;
  if (result.has_turn) waiting->state.turn = std::move(turn);
  waiting->databases |= result.databases;
  waiting->lists_keys = waiting->lists_keys || evaluator_.listed_keys;
  const bool script = (call.spec->flags & kRunsScripts) != 0;
  const KeyNames used = evaluator_.take_used_keys();
  if (!script) waiting->partners.insert(used.begin(), used.end());
  if (!used.empty() && !claim_keys(*waiting, used)) {
    waiting->state.turn = {};  // The holder of the key may wait for a turn.
    return ReplyDelivery::kDeferred;
  }
  if (result.outcome == Evaluation::Outcome::kNeedsChunks) {
    replica_.trace_wait(call.target, "its long strings to enter the log");
    write_stager_.add_chunks(*waiting);
  } else if (result.outcome == Evaluation::Outcome::kNeedsRows) {
    fetcher_.start(*waiting);
  } else if (result.outcome == Evaluation::Outcome::kNeedsSpace) {
    replica_.trace_wait(call.target, "space in the log");
    waiting->state.turn = {};
    held_entry_bytes_ = std::max(held_entry_bytes_, uint64_t{2} * result.held_bytes);  // An intent counts twice.
    queues_.hold(*waiting, WaitsFor::kLog);
  } else if (result.outcome == Evaluation::Outcome::kWouldWrite) {
    participant_.await_release(*waiting);
  } else if (result.outcome == Evaluation::Outcome::kNeedsMemory) {
    waiting->state.forget_rows();
    waiting->fetched_memory = {};
    await_memory(*waiting, evaluator_.memory().wanted_bytes());
  } else {
    // Both may end the command, which its caller still looks at. So they begin in the next turn.
    const bool overdue = result.outcome == Evaluation::Outcome::kOverdue;
    if (overdue) evaluator_.take_overdue(waiting->state);
    waiting->waits_for = WaitsFor::kNextIteration;
    waiting->state.forget_rows();
    waiting->only_reads =
        (call.spec->flags & kReadOnly) != 0 && !result.wrote && !script && !follows_rules(*call.spec, call.argv);
    replica_.loop.run_later(overdue ? with_waiting(waiting->id, this, &CommandRunner::start_again)
                                    : with_waiting(waiting->id, &background_, &BackgroundCommands::detach));
  }
  return ReplyDelivery::kDeferred;
}

void CommandRunner::send_back(const CommandCall& call, std::string& reply, const WaitingCommand* waiting) {
  append_leaving_call(reply, call);
  if (waiting != nullptr) return hand_back_commands_behind(*waiting);
  if (call.target.kind != ReplyTarget::Kind::kSession) replica_.replies.hold_behind(call.target, replica_.range);
}

void CommandRunner::hand_back_commands_behind(const WaitingCommand& waiting) {
  const ReplyTarget first = waiting.command.target();
  replica_.replies.hold_behind(first, replica_.range);
  std::vector<uint64_t> later;
  for (auto at = queues_.all().upper_bound(waiting.id); at != queues_.all().end(); ++at) {
    const ReplyTarget& target = at->second.command.target();
    if (target.node == first.node && target.session() == first.session() && !at->second.proposed)
      later.push_back(at->first);
  }
  std::vector<OwnedCommand> commands;
  for (const uint64_t id : std::views::reverse(later)) {
    WaitingCommand& other = *queues_.find(id);
    write_stager_.discard_chunks(other);
    background_.end(other);
    commands.push_back(std::move(other.command));
    queues_.remove(other);
  }
  std::vector<std::string_view> argv;
  for (const OwnedCommand& command : std::views::reverse(commands))
    replica_.replies.redispatch(command.call(argv), replica_.range);
}

void CommandRunner::write(const std::function<void(RowView&)>& effects, const ReplyTarget& target) {
  begin_turn();
  if (!evaluator_.write(effects)) return replica_.replies.deliver(target, "+OK\r\n");
  participant_.end_snapshot_lock();
  leadership_.gate().add({target, "+OK\r\n", batches_.next_order()}, evaluator_.pending().batch_number());
}

}  // namespace cairn::server
