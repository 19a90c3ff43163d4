// Commands on the leader: whether they run now, and what follows from their evaluation.
#include <algorithm>
#include <ranges>
#include <utility>

#include "server/call/convergent_row_steps.h"
#include "server/call/transaction_steps.h"
#include "server/commands/arguments.h"
#include "server/commands/databases.h"
#include "server/commands/inner_commands.h"
#include "server/commands/keys.h"
#include "server/commands/leaving.h"
#include "server/commands/messages/publish.h"
#include "server/commands/once.h"
#include "server/commands/scripting/script_call.h"
#include "server/replica/leadership.h"
#include "server/replica/undeclared_reads.h"
#include "sharding/key_encoding.h"
#include "sharding/slot.h"
#include "sharding/token_keys.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
constexpr size_t kExpiredBeforeCount = 1000;  // keys that are due and shall not count

// A read that has found none of its keys is no use of them.
bool counts_as_use(const Evaluation& result) {
  return result.outcome == Evaluation::Outcome::kReplied &&
         (result.effect_bytes > 0 || result.lookups.hits > 0 || result.lookups.misses == 0);
}

// No compaction frees a token before it expires. Without a limit for each range, tokens would use up the reserve of a
// full disk, and the node could no longer delete anything.
constexpr uint64_t kOverdrawnTokenBytesMax = 64U << 10, kTokenRowOverhead = 128;

// Estimates the size of the tokens that the call stores. Returns 0 unless the round of deletions is used up.
uint64_t overdrawn_token_bytes(const ReplicaState& replica, const CommandCall& call) {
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
}  // namespace

void CommandRunner::begin_turn() {
  batches_.begin_turn();
  if (overdrawn_token_bytes_ != 0 && replica_.admission.deletion_room() == DeletionRoom::kLeft)
    overdrawn_token_bytes_ = 0;
  evaluator_.set_retention(replica_.retention);
  if (replica_.shape.whole || !begun_ || evaluator_.is_below_build_level()) evaluator_.set_level(replica_.host.level());
  if (!std::exchange(begun_, true)) {
    // The own-term no-op is applied, so the tablet holds every earlier counter.
    evaluator_.reserve_versions(replica_.tablet.applied().version_counter);
    staged_rows_.begin();
    (void)replica_.tablet.has_due(batches_.turn_ms());  // from now on no compaction drops an expired key unannounced
    // The leader before may have committed writes without telling the caches.
    if (replica_.range.value != 0)
      replica_.host.send_notices(replica_.range, {}, {{.kind = Notice::Kind::kAllChanged}});
    if (replica_.convergent()) replica_.host.row_steps().begins(replica_.self);
    if (replica_.shape.feed.empty()) replica_.feed.succession.is_unsettled = false;
    participant_.begin();
  }
  if (replica_.shape.index_version != 0 && std::exchange(maintained_, index_state()) != index_state())
    replica_.host.maintain_indexes(replica_.range, true);
  if (!replica_.shape.feed.empty()) [[unlikely]]
    batches_.feed().follow();
  // No key has more rows yet, and no command is about to make some: from now on each such key gets a mark.
  if (evaluator_.version_counter() == 0 && queues_.all().empty() && participant_.holds_nothing() &&
      replica_.host.level() >= kMarkRowsLevel)
    evaluator_.reserve_versions(kMarkedVersions);
}

// Other indexes, an order that cuts a segment, and a flush each need a pass.
std::array<uint64_t, 3> CommandRunner::index_state() const {
  return {replica_.shape.index_version, replica_.shape.serial + (replica_.shape.generation << 32),
          evaluator_.epochs().last()};
}

void CommandRunner::maintain_indexes_after(uint64_t batch) {
  batches_.after(batch, [this] { replica_.host.maintain_indexes(replica_.range, false); });
}

storage::WriteBatch& CommandRunner::open_batch() {
  begin_turn();
  return evaluator_.pending().open_batch();
}

bool counts_keys(const CommandCall& call) {
  return call.spec == &kCountKeysCommand || call.spec == &kCountGenerationCommand;
}

// Commands of the nodes themselves. None: it is evaluated like those of clients.
std::optional<bool> CommandRunner::execute_inner(const CommandCall& call, RespWriter& reply) {
  const bool counts = counts_keys(call);
  if (counts || call.spec == &kFlushGenerationCommand || call.spec->place == CommandPlace::kEverywhere) {
    int64_t generation = 1;
    if (is_internal(call.spec->name) && call.argv.size() > 1) (void)parse_integer(call.argv[1], generation);
    if (std::cmp_greater(replica_.shape.generation, generation)) {
      reply.raw(kReshaped);
      return true;
    }
  }
  const bool only_database =
      call.spec == &kCountDatabaseCommand && call.place.database == 0 && evaluator_.certainly_lacks(kDatabasesRow);
  if ((counts && !participant_.holds_back(call, nullptr)) || only_database) {
    count_keys(call);
    return false;
  }
  if (call.spec == &kRequestCommand) {
    replica_.host.request(call.argv.back(), call.target);
    return false;
  }
  if (call.spec == &kOutcomeCommand) return tell_outcome(call, reply);
  if (call.spec == &kRangeStatusCommand) return report(call, reply, replica_.self.status().encode());
  if (call.spec == &kReadIndexCommand) return tell_read_index(call, reply);
  if (call.spec == &kKillScriptsCommand) {
    reply.integer(static_cast<int64_t>(long_commands_.end_scripts(0, kScriptKilled) + participant_.kill_scripts()));
    return true;
  }
  if (call.spec == &kPublishCommand && !replica_.host.takes_messages()) {
    reply.error("BUSY a node takes messages more slowly than they come; the message was not sent");
    return true;
  }
  return std::nullopt;
}

bool CommandRunner::report(const CommandCall& call, RespWriter& reply, std::string_view text) {
  const size_t start = reply.size();
  reply.bulk(text);
  return batches_.settle_read(call, reply, start, batches_.next_order());
}

// A follower must show all that anybody has seen. That includes the uncommitted rows which a transaction across ranges
// has read, because it may have let its other ranges go, and a later write there may be acknowledged already.
bool CommandRunner::tell_read_index(const CommandCall& call, RespWriter& reply) {
  replica_.metrics.read_indexes.add_owned();
  LogIndex index = std::max(replica_.core().commit_index(), leadership_.gate().answered_index());
  if (participant_.shown_batch() > batches_.done()) {
    const auto is_open = [this] { return participant_.shown_batch() == evaluator_.pending().batch_number(); };
    if (is_open()) batches_.propose_open();
    if (!leads()) {
      replica_.replies.redispatch(call, replica_.range);
      return false;
    }
    index = is_open() ? ReadIndex::kUnreachable : replica_.core().last_index();
  }
  return report(call, reply, ReadIndex{index, batches_.turn_ms()}.encode());
}

// The answer needs no read round: this leader has committed an entry of its own, so no earlier one can still commit.
bool CommandRunner::tell_outcome(const CommandCall& call, RespWriter& reply) {
  const auto doubt = call.argv.size() == 2 ? InDoubtWrite::decode(call.argv[1]) : std::nullopt;
  const NodeId origin = call.target.node.value != 0 ? call.target.node : replica_.core().leader();
  WriteReceipts::Answer answer{doubt ? WriteStatus::kNotYet : WriteStatus::kCannotTell};
  if (doubt && doubt->term <= leadership_.term()) answer = replica_.write_receipts.settle(origin, *doubt);
  const auto is_the_write = [&](const auto& waiting) {
    const ReplyTarget& target = waiting.second.command.target();
    return target.wants_receipt && target.node == origin && target.id == doubt->request;
  };
  if (answer.finding == WriteStatus::kNotApplied && doubt->term == leadership_.term() &&
      std::ranges::any_of(queues_.all(), is_the_write))
    answer.finding = WriteStatus::kNotYet;
  if (answer.finding == WriteStatus::kApplied) return batches_.repeat_write(call, reply, answer.reply);
  reply.integer(static_cast<int64_t>(answer.finding));
  // The receipt of a write without effects waits for an entry, which may never come by itself.
  if (answer.finding == WriteStatus::kNotYet && replica_.write_receipts.open_bytes() > 0) batches_.force_entry();
  return true;
}

bool CommandRunner::execute(const CommandCall& call, RespWriter& reply) {
  begin_turn();
  if (is_internal(call.spec->name) || call.spec->place == CommandPlace::kEverywhere) {
    if (const auto replied = execute_inner(call, reply)) return *replied;
  }
  // The origin of a transaction counts it, once.
  if (!is_transaction_step(*call.spec) && (call.spec->flags & kUpkeep) == 0) {
    if (replica_.load.count(call.place.slot) && is_ordered(replica_.shape.keyspace_id))
      replica_.load.note_key(ordering_key(call));
    if ((call.spec->flags & kWrite) != 0) replica_.load.count_write();
    replica_.load.origins().count(call.target, is_attempt(*call.spec));
  }
  if ((call.spec->flags & (kRunsScripts | kCarriesTransaction)) != 0) tell_of_room();
  if ((call.spec->flags & kDenyOom) != 0 && !can_store() && needs_room(call)) {
    reply.error(error_for(no_room(replica_)));
    return true;
  }
  const bool behind = (call.spec->flags & kWrite) != 0 && (queues_.held(WaitsFor::kLog) > 0 || log_is_full());
  const bool hold_back = !behind && must_hold(call);
  const bool detached = long_commands_.takes(call);
  const bool locked = participant_.holds_back(call, nullptr);
  if (!behind && !hold_back && !detached && !locked && !queues_.conflicts(call)) {
    const bool replied = evaluate(call, reply, nullptr);
    if (!replied) leadership_.blocking().serve(*this);
    return replied;
  }
  if (participant_.write_holder() != 0) leadership_.blocking().withdraw_early(call);
  WaitingCommand* waiting = enqueue(call, reply);
  if (waiting == nullptr) return true;
  const char* const pace = batches_.feed().holds_writes() ? "the feed to catch up" : "a flush";
  if (!detached && !locked)
    replica_.trace_wait(call.target, behind ? "space in the log" : hold_back ? pace : "an earlier command on its key");
  if (behind) {
    queues_.hold(*waiting, WaitsFor::kLog);
    replica_.metrics.writes_behind.add_owned();
  } else if (hold_back) {
    queues_.hold(*waiting, WaitsFor::kMemory);
    replica_.metrics.writes_held.add_owned();
  } else if (detached || locked) {
    start_again(*waiting);
  }
  return false;
}

bool CommandRunner::read_at_once(const CommandCall& call, RespWriter& reply) {
  begin_turn();
  if (queues_.conflicts(call) || participant_.holds_back(call, nullptr)) return false;
  const size_t reply_start = reply.size();
  if (call.target.trace != 0) [[unlikely]]
    evaluator_.traced_reads().begin(replica_.traces, replica_.range, call);
  const Evaluation result = evaluator_.read(call, reply, batches_.turn_ms());
  // As in ProposalBatcher::settle_read(): the clock is asked after the rows.
  if (result.outcome == Evaluation::Outcome::kReplied && result.seen_batch <= batches_.done() &&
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

bool CommandRunner::evaluate(const CommandCall& call, RespWriter& reply, WaitingCommand* waiting) {
  if (overdrawn_token_bytes_ >= kOverdrawnTokenBytesMax && overdrawn_token_bytes(replica_, call) != 0) {
    reply.error(error_for(NoRoom::kOwnDisk));
    return true;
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
    count_if_crossing(call, evaluator_.has_crossed_slots(), {result.effect_bytes, 0});
  const std::string_view batch = evaluator_.pending().batch.bytes();
  if (evaluator_.take_index_work()) replica_.host.maintain_indexes(replica_.range, false);
  if (result.effect_bytes > 0) {
    overdrawn_token_bytes_ += overdrawn_token_bytes(replica_, call);
    note_effects(call, batch.substr(batch.size() - result.effect_bytes), evaluator_.take_notices());
  }
  if (waiting != nullptr && !waiting->state.chunked.empty()) staged_rows_.keep_used_chunks(*waiting);
  return result;
}

void CommandRunner::count_if_crossing(const CommandCall& call, bool crossed_slots, RowView::Effects written) {
  std::optional<std::string_view> first;
  uint16_t slot = 0;
  for_each_key(*call.spec, call.argv, [&](std::string_view key) {
    if (!first) slot = sharding::key_slot(*(first = key));
    crossed_slots = crossed_slots || sharding::key_slot(key) != slot;
  });
  if (crossed_slots || reads_by_pattern(*call.spec))
    replica_.load.count_crossing(first.value_or(""), !written.within(kSharedEntryMax));
}

// The operations are in the open batch, or become the next one.
void CommandRunner::note_effects(const CommandCall& call, std::string_view operations, Notices notices) {
  if (BlockedClientQueues& waiters = leadership_.blocking().waiters(); !waiters.empty()) waiters.changed(operations);
  if (long_commands_.validates_any()) long_commands_.note_effects(operations);
  if (!participant_.idle()) participant_.note_effects(call, operations);
  batches_.announce(call, operations, std::move(notices));
}

// Lets the reply go, or has the command wait for what its evaluation needs.
bool CommandRunner::conclude(const CommandCall& call, RespWriter& reply, size_t reply_start, const Evaluation& result,
                             WaitingCommand* waiting) {
  if (result.outcome == Evaluation::Outcome::kReplied) {
    // A reply that waits for a commit, and the effects, hold their memory until the batch is applied.
    if (result.has_turn) [[unlikely]] {
      const bool waits = result.effect_bytes > 0 || result.seen_batch > batches_.done();
      batches_.after(waits ? batches_.newest() : 0, [turn = std::move(evaluator_.memory().turn())] {});
    }
    if (result.effect_bytes == 0 && leaves_slot(std::string_view(reply.buffer()).substr(reply_start)) &&
        may_leave(*call.spec)) {
      send_back(call, reply.buffer(), waiting);
      return true;
    }
    replica_.metrics.lookups.add(result.lookups);
    const uint64_t order = waiting != nullptr ? waiting->order : batches_.next_order();
    if (result.effect_bytes == 0)
      return batches_.settle_read(call, reply, reply_start, order, result.seen_batch, evaluator_.take_notices());
    replica_.admission.wrote(replica_.self, result.effect_bytes);
    batches_.park_write(call, reply, reply_start, order);
    return false;
  }
  MemoryReservation turn = std::move(evaluator_.memory().turn());
  if (waiting == nullptr) waiting = enqueue(call, reply);
  if (waiting == nullptr) return true;
  if (result.has_turn) waiting->state.turn = std::move(turn);
  waiting->databases |= result.databases;
  waiting->lists_keys = waiting->lists_keys || evaluator_.listed_keys;
  const bool script = (call.spec->flags & kRunsScripts) != 0;
  const KeyNames used = evaluator_.take_used_keys();
  if (!script) waiting->partners.insert(used.begin(), used.end());
  if (!used.empty() && !claim_keys(*waiting, used)) {
    waiting->state.turn = {};  // The holder of the key may wait for a turn.
    return false;
  }
  if (result.outcome == Evaluation::Outcome::kNeedsChunks) {
    replica_.trace_wait(call.target, "its long strings to enter the log");
    staged_rows_.add_chunks(*waiting);
  } else if (result.outcome == Evaluation::Outcome::kNeedsRows) {
    fetcher_.start(*waiting);
  } else if (result.outcome == Evaluation::Outcome::kWouldWrite) {
    participant_.await_release(*waiting);
  } else if (result.outcome == Evaluation::Outcome::kNeedsMemory) {
    waiting->state.forget_rows();
    waiting->fetched_memory = {};
    await_turn(*waiting, evaluator_.memory().wanted_bytes());
  } else {
    // Both may end the command, which its caller still looks at. So they begin in the next turn.
    const bool overdue = result.outcome == Evaluation::Outcome::kOverdue;
    if (overdue) evaluator_.take_overdue(waiting->state);
    waiting->waits_for = WaitsFor::kRows;
    waiting->state.forget_rows();
    waiting->only_reads =
        (call.spec->flags & kReadOnly) != 0 && !result.wrote && !script && !follows_rules(*call.spec, call.argv);
    replica_.loop.run_later(overdue ? with_waiting(waiting->id, this, &CommandRunner::start_again)
                                    : with_waiting(waiting->id, &long_commands_, &BackgroundCommands::detach));
  }
  return false;
}

// The later commands of its connection that share a key with it have waited behind it. All that still wait go back too.
void CommandRunner::send_back(const CommandCall& call, std::string& reply, const WaitingCommand* waiting) {
  append_leaving_call(reply, call);
  if (waiting == nullptr && call.target.kind == ReplyTarget::Kind::kSession) return;
  replica_.replies.hold_behind(call.target, replica_.range);
  if (waiting == nullptr) return;
  std::vector<uint64_t> later;
  for (auto at = queues_.all().upper_bound(waiting->id); at != queues_.all().end(); ++at) {
    const ReplyTarget& target = at->second.command.target();
    if (target.node == call.target.node && target.session() == call.target.session() && !at->second.proposed)
      later.push_back(at->first);
  }
  std::vector<OwnedCommand> commands;
  for (const uint64_t id : std::views::reverse(later)) {
    WaitingCommand& other = *queues_.find(id);
    staged_rows_.discard_chunks(other);
    long_commands_.end(other);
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
  participant_.note_write();
  leadership_.gate().add({target, "+OK\r\n", batches_.next_order()}, evaluator_.pending().batch_number());
}

// DBSIZE of this range, once everything pending is committed: the tablet knows the number.
void CommandRunner::count_keys(const CommandCall& call) {
  const uint64_t order = batches_.next_order();
  counting_.emplace(order, call);
  (void)expire_due(kExpiredBeforeCount);
  // What was evaluated so far counts, what follows in the same turn does not: the batch ends here.
  batches_.propose_open();
  auto counted = life_.guard([this, order](Result<storage::RowSum> result) {
    const OwnedCommand command = std::move(counting_.extract(order).mapped());
    std::vector<std::string_view> argv;
    const CommandCall call = command.call(argv);
    if (!leads()) return replica_.replies.redispatch(call, replica_.range);
    std::string bytes;
    RespWriter reply(bytes, call.proto);
    result ? reply.integer(result->rows) : reply.error("ERR counting keys failed: " + result.error().message);
    begin_turn();
    if (batches_.settle_read(call, reply, 0, order)) replica_.replies.deliver(call.target, bytes);
  });
  batches_.after(batches_.newest(), [this, counted] { replica_.tablet.count(counted); });
}

// The leader deletes keys that have expired, whether or not somebody asks for them.
bool CommandRunner::expire_due(size_t keys_max) {
  if (!leads()) return false;
  begin_turn();
  staged_rows_.reclaim();
  if (replica_.retention.import != 0 || participant_.write_holder() != 0) return false;
  std::vector<std::string>& due = replica_.due_keys;
  const bool more = due.empty() && replica_.tablet.take_due(batches_.turn_ms(), keys_max, due);
  if (replica_.clock.stays_ahead(replica_.loop.wall_ms(), replica_.loop.time_is_confirmed(), replica_.loop.now()))
    turn_time_back();
  // The beat goes on while the own disk is full, for dropped files are the way out.
  if (due.empty() && replica_.retention.ms != 0 && !replica_.copies_full &&
      batches_.turn_ms() >= replica_.tablet.applied().time_ms + replica_.retention.beat_ms())
    batches_.propose_time();
  if (due.empty()) return more;
  if (batches_.feed().holds_upkeep()) return true;
  // Those of one database at a time.
  const KeyspaceId rows{get_big_u32(due.front().data())};
  const auto elsewhere = [&](const std::string& row_key) { return get_big_u32(row_key.data()) != rows.value; };
  std::vector<std::string> keys(due.size());
  std::vector<std::string_view> argv{kExpireDueCommand.name};
  for (size_t i = 0; i < due.size(); ++i) {
    if (!elsewhere(due[i]) && sharding::user_key_of_meta_row(due[i], keys[i])) argv.push_back(keys[i]);
  }
  std::string reply;
  RespWriter writer(reply, 2);
  const bool replied =
      execute({&kExpireDueCommand, argv, {rows, 0}, 2, {{ReplyTarget::Kind::kCallback, {}, 0, 0}}}, writer);
  if (replied && reply.starts_with('-')) return false;  // too much waits: they are tried again
  if (!replica_.shape.feed.empty()) {
    std::vector<std::string> sent;
    std::ranges::copy_if(due, std::back_inserter(sent), std::not_fn(elsewhere));
    recheck_due_keys(replica_, std::move(sent));
  }
  std::erase_if(due, std::not_fn(elsewhere));
  return more || !due.empty();
}

// The keys that are due go first, or they would live again. A write tells the followers.
void CommandRunner::turn_time_back() {
  const auto expires = [](const auto& waiting) { return waiting.second.command.spec() == &kExpireDueCommand; };
  if (!replica_.due_keys.empty() || replica_.tablet.has_due(batches_.turn_ms())) return;
  if (std::ranges::any_of(queues_.all(), expires) || replica_.host.level() < kRangeTimeLevel || !can_store()) return;
  batches_.go_back();
  write([](RowView& rows) { rows.remove(kProbeRow); }, {{ReplyTarget::Kind::kCallback, {}, 0, 0}});
}

// One step for a command that has met a hash with many due fields. The command holds the key meanwhile.
void CommandRunner::expire_overdue(WaitingCommand& waiting, std::string_view meta_key) {
  const sharding::DecodedKey key = *sharding::decode_row_key(meta_key);
  const std::string_view argv[] = {kExpireDueCommand.name, key.user_key};
  std::string unused;
  RespWriter reply(unused, 2);
  const Evaluation result = run_evaluator({&kExpireDueCommand, argv, {key.keyspace, 0}, 2, {}}, reply, &waiting);
  if (result.outcome == Evaluation::Outcome::kWouldWrite) return participant_.await_release(waiting);
  if (result.outcome != Evaluation::Outcome::kReplied) return fetcher_.start(waiting);
  waiting.state.overdue.reset();
  waiting.state.forget_rows();
  waiting.waits_for = WaitsFor::kRows;
  batches_.after(batches_.newest(), with_waiting(waiting.id, this, &CommandRunner::start_again));
}

}  // namespace cairn::server
