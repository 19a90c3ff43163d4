#include "server/replica/transaction_participant.h"

#include <algorithm>

#include "base/assert.h"
#include "base/plant.h"
#include "consensus/quorum_rule.h"
#include "server/call/internal_commands.h"
#include "server/commands/databases.h"
#include "server/commands/eviction.h"
#include "server/commands/fence.h"
#include "server/commands/index/catalog.h"
#include "server/commands/keys.h"
#include "server/commands/keyspaces/row_translation.h"
#include "server/commands/scripting/script_call.h"
#include "server/replica/command_runner.h"
#include "server/resp/messages.h"
#include "sharding/key_encoding.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {

// After a forced recovery, the range goes on without the quorum that had its last postings. The coordinator's node may
// not have been told of that yet, so only the newer catalog of the recovery shows that it has checked unique values.
bool may_have_lost_unique_values(ReplicaState& replica, const indexing::Catalog& catalog) {
  const std::vector<consensus::Member>& voters = replica.core().configuration().voters;
  const auto survives = [&](const consensus::Member& voter) { return !replica.host.liveness().given_up(voter.node); };
  const auto has_unique_field = [](const search::Definition& index) {
    return std::ranges::any_of(index.fields, &search::Field::unique);
  };
  return std::ranges::any_of(catalog.indexes, has_unique_field) &&
         !consensus::can_elect_and_accept(static_cast<size_t>(std::ranges::count_if(voters, survives)), voters.size(),
                                          replica.shape.accept_quorum);
}

// A lock request is dropped when its coordinator has been silent for this long. So a granted lock has at least half of
// its lease left.
constexpr Duration kLockWaitMax = kSecond;
constexpr Duration kResolveAgainAfter = kSecond;
// A lock request waits so long for a woken client to use its reservation. In a local network, that takes far less.
constexpr Duration kLockWaitForReservation = 5 * kMillisecond;
// The attempt of any blocked client may use a reservation, but one that is made later is noticed only by a timer.
constexpr Duration kAttemptWaitForReservation = kMillisecond / 2;
// If the open transactions do not finish within the drain time, the range accepts new ones for an equal time, and then
// drains for twice as long.
constexpr Duration kFirstDrain = 200 * kMillisecond, kLongestDrain = 4 * kSecond;

constexpr std::string_view kUndecided =
    "-CLUSTERDOWN a transaction across ranges is in the way, and another of its ranges has no leader; the command was "
    "not applied\r\n";

LockMode requested_lock_mode(const TransactionStep& step) {
  return std::min(static_cast<LockMode>(Decoder(step.body).u8()), LockMode::kWholeRange);
}

const char* describe_lock_mode(LockMode mode) {
  if (mode == LockMode::kWholeRange) return "and all the rest of the range";
  return mode == LockMode::kShared ? "for reading" : "for writing";
}

bool is_lock_step(const CommandCall& call) {
  return call.spec == &kLockStep && call.argv.size() >= TransactionStep::kWords;
}

bool is_read_or_shared_lock(const CommandCall& call) {
  if (is_lock_step(call)) return requested_lock_mode(TransactionStep::of(call.argv)) == LockMode::kShared;
  return (call.spec->flags & (kReadOnly | kRunsScripts)) == kReadOnly && !follows_rules(*call.spec, call.argv);
}

// The attempt of a blocked client mostly finds nothing, and its timeout must hold. It waits only when it would take an
// element (Evaluation::Outcome::kWouldWrite).
bool is_write_or_exclusive_lock(const CommandCall& call) {
  if (is_attempt(*call.spec)) return false;
  return is_lock_step(call) ? !is_read_or_shared_lock(call) : (call.spec->flags & kWrite) != 0;
}

// A request may lock the whole range if it is first in the queue, and no other command or transaction is in progress.
bool can_lock_whole_range(const CommandQueues& queues, const LockTable& locks, const WaitingCommand* step) {
  const auto is_under_way = [](const auto& other) {
    return other.second.waits_for != WaitsFor::kLock && other.second.waits_for != WaitsFor::kNothing;
  };
  const bool first = queues.all().empty() || &queues.all().begin()->second == step;
  return first && locks.empty() && std::ranges::none_of(queues.all(), is_under_way);
}

ReplyDelivery write_step_reply(RespWriter& reply, std::string_view text) {
  reply.raw(text);
  return ReplyDelivery::kWritten;
}

// A time far in the future is ignored.
void raise_script_time(ReplicaState& replica, uint64_t time_us) {
  if (time_us > replica.script_us && time_us / 1000 <= replica.loop.wall_ms() + RangeClock::kFarAheadMs)
    replica.script_us = time_us;
}

// Ensures that the next script here sees a later TIME than the transaction did.
void advance_script_clock(ReplicaState& replica, const TransactionStep& step) {
  raise_script_time(replica, numeric_step_argument(step, StepWord::kScriptTime));
}

// Whether the coordinator used outdated index definitions in a way that may have produced wrong index updates.
bool used_outdated_indexes(ReplicaState& replica, Evaluator& evaluator, const TransactionStep& step) {
  const auto indexes = evaluator.current_index_catalog();
  if (!indexes) return false;
  const uint64_t version = numeric_step_argument(step, StepWord::kCatalogVersion);
  if (version >= indexes->version) return version == indexes->version && may_have_lost_unique_values(replica, *indexes);
  if (indexes->has_index_with_scope(search::Scope::kGlobal) || indexes->has_index_with_scope(search::Scope::kAsync))
    return true;
  const auto effects = PrepareRequest::decode(step.body).value_or(PrepareRequest()).effects;
  storage::BatchReader reader(effects);
  for (storage::Op op{}; reader.next(op);) {
    if (sharding::is_index_row(op.key)) return true;
  }
  return false;
}

// Returns when the transaction's coordinator last confirmed that it still waits for the locks.
Instant last_renewed_at(const std::map<std::string, Instant, std::less<>>& renewals, std::string_view id,
                        Instant arrived) {
  const auto renewed = renewals.find(id);
  return renewed == renewals.end() ? arrived : std::max(arrived, renewed->second);
}

void append_awaited_keys(const BlockedClientQueues& blocked, const KeyChangeWaiters& waiters, const CommandCall& call,
                         RespWriter& reply) {
  if (blocked.empty() && waiters.empty()) return;
  const TransactionStep step = TransactionStep::of(call.argv);
  if (!RowRequest::decode(step.body).value_or(RowRequest()).wants_awaited_keys) return;
  for (const std::string_view key : step.keys) {
    if (blocked.is_awaited(call.place.keyspace, key) || waiters.is_awaited(call.place.keyspace, key))
      reply.raw(RowAnswer::encode_awaited_key(key));
  }
}

NodeId coordinator_of_transaction(std::string_view transaction) { return {Decoder(transaction).varint()}; }

}  // namespace

void TransactionParticipant::begin() {
  CAIRN_ASSERT(!begun_ && holds_nothing());
  begun_ = true;
  // The former leader's clock may be ahead, and its scripts may have seen any TIME within its last stamp.
  raise_script_time(replica_, replica_.clock.newest_ms() * 1000 + 999);
  // Scripts that only read have left no stamp. Reports of clocks are rounded, so a difference of one millisecond shows
  // nothing, and a larger one gets two more. The microseconds stay, or ranges that begin together would share a TIME.
  const uint64_t own_us = replica_.loop.wall_us(), peer_ms = replica_.loop.latest_peer_time_ms();
  if (peer_ms > own_us / 1000 + 1) raise_script_time(replica_, (peer_ms + 2) * 1000 + own_us % 1000);
  if (CAIRN_PLANTED("serve-before-intents")) return;
  const Instant now = replica_.loop.now();
  for (const auto& [id, record] : replica_.intents.records()) {
    if (record.keys.empty() || record.others.empty()) continue;
    // A coordinator that is alive finishes its transaction by itself. If it led this range and has died, nobody will.
    const NodeId coordinator = coordinator_of_transaction(id);
    const bool is_alive =
        coordinator == replica_.core().leader() || replica_.host.liveness().peer(coordinator).reachable;
    const Instant due = is_alive ? now + kLockRenewal : now;
    if (record.decides) {
      decisions_[id] = {record.keys.front(), record.others, now, due};
      continue;
    }
    Holder& holder = locks_.add_holder({id, {}, LockMode::kExclusive, due});
    for (const std::string& key : record.keys) locks_.lock_key(holder, key);
    convert_locks_to_intent(holder, record.others.front(), record.receipts);
    if (record.has_listed) locks_.block_all_writes(holder);
  }
}

void TransactionParticipant::hand_over_key_change_waiters(ReplyGate::Leftovers& leftovers) {
  change_waiters_.expire_waiters_and_reservations(kNever);
  for (KeyChangeWaiters::Woken& change_waiter : change_waiters_.take_woken())
    leftovers.again.push_back({runner_.batches().next_order(), std::move(change_waiter.command)});
}

// ---- commands that wait for transactions ----

std::optional<TransactionParticipant::Obstacle> TransactionParticipant::find_blocking_lock(
    const CommandCall& call, const WaitingCommand* waiting) {
  const CommandSpec& spec = *call.spec;
  if (is_transaction_step(spec) && !is_lock_step(call)) return std::nullopt;
  if (CAIRN_PLANTED("evicts-locked-key") && &spec == &kEvictCommand) return std::nullopt;
  if (snapshot_ && spec.place != CommandPlace::kHome)
    return is_read_or_shared_lock(call) && !is_lock_step(call) ? std::nullopt : std::optional(Obstacle{});
  if (write_holder_ != 0 && spec.place != CommandPlace::kHome && is_write_or_exclusive_lock(call)) return Obstacle{};
  if (&spec == &kFlushGenerationCommand || is_database_swap_or_flush(spec, call.argv)) {
    if (CAIRN_PLANTED("clear-drops-intent") || try_drain_transactions()) return std::nullopt;
    Instant since = oldest_intent_time(UINT64_MAX);
    for (const auto& [id, decision] : decisions_) since = std::min(since, decision.since);
    return Obstacle{since};
  }
  // A transaction that wants the whole range waits for earlier writes, and those may be waiting for the feed.
  if (spec.place == CommandPlace::kHome || &spec == &feeds::kTakeCommand) return std::nullopt;
  if (has_earlier_range_lock_request(waiting)) return Obstacle{};
  if (is_lock_step(call) && requested_lock_mode(TransactionStep::of(call.argv)) == LockMode::kWholeRange) {
    if (can_lock_whole_range(queues_, locks_, waiting)) return std::nullopt;
    if (waiting != nullptr) whole_waiter_ = waiting->id;
    return Obstacle{oldest_intent_time(UINT64_MAX)};
  }
  return find_key_lock_conflict(call, waiting);
}

// A command that reads keys without naming them must see the transactions that were acknowledged before it came.
std::optional<TransactionParticipant::Obstacle> TransactionParticipant::find_key_lock_conflict(
    const CommandCall& call, const WaitingCommand* waiting) {
  const CommandSpec& spec = *call.spec;
  const bool reads = is_read_or_shared_lock(call);
  // RowView::use_key() explains why a read with additional keys cannot share locks.
  const bool shares = reads && (waiting == nullptr || waiting->partners.empty());
  bool names_keys = false;
  std::optional<Obstacle> found;
  const auto look_at = [&](std::string_view key) {
    names_keys = true;
    const Holder* holder = locks_.conflicting_holder(key, shares);
    if (holder != nullptr && (!found || holder->intent_since < found->since))
      found = {holder->intent_since, std::string(key)};
    if (!found && change_waiters_.is_reserved(key)) found = {kNever, std::string(key)};
  };
  if (is_lock_step(call)) (void)consume_key_reservations(call);
  for_each_key(spec, call.argv, look_at);
  if (waiting != nullptr) std::ranges::for_each(queues_.keys_of(*waiting), look_at);
  const bool walks = !names_keys && reads && !is_exec(spec);
  if (found || !walks || CAIRN_PLANTED("scan-ignores-intent")) return found;
  const Instant since = oldest_intent_time(waiting != nullptr ? waiting->order : UINT64_MAX);
  return since == kNever ? std::nullopt : std::optional(Obstacle{since});
}

Instant TransactionParticipant::oldest_intent_time(uint64_t before_order) {
  Instant since = kNever;
  for (const auto& [id, holder] : locks_.holders()) {
    if (holder.intent_order < before_order) since = std::min(since, holder.intent_since);
  }
  return since;
}

bool TransactionParticipant::has_earlier_range_lock_request(const WaitingCommand* waiting) {
  if (whole_waiter_ != 0 && queues_.find(whole_waiter_) == nullptr) {
    whole_waiter_ = 0;
    released_ = true;
  }
  return whole_waiter_ != 0 && (waiting == nullptr || whole_waiter_ < waiting->id);
}

void TransactionParticipant::wait_for_lock_or_fail(WaitingCommand& waiting) {
  std::vector<std::string_view> argv;
  const Obstacle found = find_blocking_lock(waiting.command.call(argv), &waiting).value_or(Obstacle{});
  if (found.since != kNever && replica_.loop.now() >= found.since + replica_.host.wait_for_leader())
    return runner_.reply_and_finish(waiting, kUndecided);
  if (!std::exchange(waiting.met_lock, true)) {
    replica_.metrics.lock_waits.add_owned();
    if (found.key) replica_.metrics.hot_locks.count(replica_.shape.keyspace_id, *found.key);
  }
  await_release(waiting);
}

// The client for which a key is reserved may be waiting for this very transaction: for its lock in another range, or
// behind it on their coordinator. Both would then stand still until the reservation ends by time.
void TransactionParticipant::limit_wait_for_reservations(WaitingCommand& lock_step) {
  if (change_waiters_.empty() || CAIRN_PLANTED("reservation-outlasts-lock-wait")) return;
  std::vector<std::string_view> argv;
  const CommandCall call = lock_step.command.call(argv);
  const bool is_of_blocked_client =
      is_lock_step(call) && RowRequest::decode(TransactionStep::of(call.argv).body).value_or(RowRequest()).watches;
  replica_.loop.run_after(is_of_blocked_client ? kAttemptWaitForReservation : kLockWaitForReservation,
                          runner_.with_waiting(lock_step.id, this, &TransactionParticipant::end_awaited_reservations));
}

void TransactionParticipant::end_awaited_reservations(WaitingCommand& lock_step) {
  for (const std::string& key : queues_.keys_of(lock_step))
    released_ = change_waiters_.end_reservations(key) || released_;
  if (released_) replica_.touch();
  limit_wait_for_reservations(lock_step);
}

void TransactionParticipant::await_release(WaitingCommand& waiting) {
  replica_.trace_wait(waiting.command.target(),
                      write_holder_ != 0 ? "a long script" : "the locks of another transaction");
  waiting.state.turn = {};  // Release the reserved memory, which the lock holder may need.
  waiting.data_epoch = 0;   // The lock holder may change the rows that this command has fetched.
  queues_.hold(waiting, WaitsFor::kLock);
}

// Retries the commands that wait for locks, but only if one may be able to run. Each retry schedules another call, so
// the event loop would otherwise spin.
void TransactionParticipant::retry_lock_waiters() {
  const WaitingCommand* whole = has_earlier_range_lock_request(nullptr) ? queues_.find(whole_waiter_) : nullptr;
  const bool whole_is_free = !snapshot_ && whole != nullptr && whole->waits_for == WaitsFor::kLock &&
                             can_lock_whole_range(queues_, locks_, whole);
  if (std::exchange(released_, false) || whole_is_free) {
    for (size_t left = queues_.held(WaitsFor::kLock); left > 0 && queues_.held(WaitsFor::kLock) > 0; --left) {
      if (WaitingCommand* waiting = queues_.pop_held_command(WaitsFor::kLock)) runner_.start_again(*waiting);
    }
  }
  if (!change_waiters_.any_woken()) return;
  for (const auto& [change_waiter, reserved] : change_waiters_.take_woken())
    replica_.replies.deliver(change_waiter.target(), reserved ? kKeyReserved : kStepDone);
}

void TransactionParticipant::expire_locks_and_waiters() {
  const Instant now = replica_.loop.now();
  release_unprepared_locks_if([&](const Holder& holder) { return now >= holder.lease_end; });
  if (snapshot_ && now >= snapshot_->lease_end) end_snapshot_lock();
  change_waiters_.expire_waiters_and_reservations(now);
  // Reset the backoff if try_drain_transactions() has not been called for a long time.
  if (now >= drains_until_ + drain_time_ + kLongestDrain) drains_until_ = drain_time_ = 0;
  prune_lock_requests(now);
  std::erase_if(killed_, [now](const auto& transaction) { return now >= transaction.second; });
  released_ = released_ || (queues_.held(WaitsFor::kLock) > 0 && write_holder_ == 0);
  if (released_ || change_waiters_.any_woken()) replica_.touch();
}

// Removes waiting lock requests whose coordinator is silent. A request whose transaction already has locks here must
// not wait either, because earlier commands may wait for those locks. That happens if it was sent twice, or if two
// ranges of the transaction have merged.
void TransactionParticipant::prune_lock_requests(Instant now) {
  std::erase_if(awaiting_, [now](const auto& origin) { return now >= origin.second + kLockWaitMax; });
  std::vector<std::pair<uint64_t, bool>> leaving;  // True: try the locks once. False: refuse the request.
  std::vector<std::string_view> argv;
  for (const auto& [id, waiting] : queues_.all()) {
    if (waiting.command.spec() != &kLockStep) continue;
    const CommandCall call = waiting.command.call(argv);
    const std::string_view transaction = is_lock_step(call) ? TransactionStep::of(call.argv).id : "";
    const bool has_locks = locks_.find(transaction) != nullptr;
    if (has_locks || now >= last_renewed_at(awaiting_, transaction, waiting.arrived) + kLockWaitMax)
      leaving.emplace_back(id, has_locks);
  }
  for (const auto& [id, tries] : leaving) {
    WaitingCommand* waiting = queues_.find(id);
    if (waiting != nullptr)
      tries&& runner_.leads() ? try_lock_without_waiting(*waiting) : runner_.reply_and_finish(*waiting, kKeysTaken);
  }
}

void TransactionParticipant::try_lock_without_waiting(WaitingCommand& waiting) {
  const uint64_t id = waiting.id;
  const OwnedCommand step = waiting.command;
  std::vector<std::string_view> argv;
  CommandCall call = step.call(argv);
  // The transaction's locks have just been released, so the request may keep waiting.
  if (locks_.find(TransactionStep::of(call.argv).id) == nullptr) return;
  call.spec = &kTryStep;
  std::string bytes;
  RespWriter reply(bytes, call.proto);
  runner_.begin_turn();
  const bool replied = lock_keys_and_read(call, reply, nullptr) == ReplyDelivery::kWritten;
  if (WaitingCommand* left = queues_.find(id))
    replied ? runner_.reply_and_finish(*left, bytes) : runner_.remove_command_and_run_next(*left);
}

bool TransactionParticipant::try_drain_transactions() {
  if (!begun_) runner_.begin_turn();
  const Instant now = replica_.loop.now();
  if (!holds_nothing() && now >= drains_until_ + drain_time_) {
    drain_time_ = drain_time_ == 0 ? kFirstDrain : std::min(2 * drain_time_, kLongestDrain);
    drains_until_ = now + drain_time_;
    release_unprepared_locks_if([](const Holder& /*holder*/) { return true; });
    end_snapshot_lock();
  }
  if (holds_nothing()) drains_until_ = drain_time_ = 0;
  return holds_nothing();
}

// ---- the steps ----

ReplyDelivery TransactionParticipant::evaluate(const CommandCall& call, RespWriter& reply, WaitingCommand* waiting) {
  CAIRN_ASSERT_MSG(begun_, "a step runs before the intents of earlier leaders have their locks");
  if (call.argv.size() < TransactionStep::kWords) return write_step_reply(reply, kLocksLost);
  const TransactionStep step = TransactionStep::of(call.argv);
  switch (call.spec->step_kind) {
    case StepKind::kLock: return lock_keys_and_read(call, reply, waiting);
    case StepKind::kRead: return read_locked_rows(call, reply, waiting);
    case StepKind::kStage: return stage_rows(call, reply, waiting);
    case StepKind::kPrepare: return write_intent_or_commit(call, reply, waiting);
    case StepKind::kResolve: return commit_or_abort_intent(call, reply, waiting);
    case StepKind::kForget: return delete_commit_decisions(call, reply, waiting);
    case StepKind::kRelease: return release_locks_or_report_outcome(call, reply);
    case StepKind::kRenew: return write_step_reply(reply, renew_lock_lease(step));
    case StepKind::kListen: return await_key_change(call, reply);
    case StepKind::kDrain: return write_step_reply(reply, drain_transactions_for_snapshot(step));
    case StepKind::kMark: return write_step_reply(reply, lock_and_write_snapshot_marker(step));
    case StepKind::kUnmark: return release_snapshot_lock(call, reply);
    case StepKind::kNone: break;
  }
  return write_step_reply(reply, kLocksLost);
}

ReplyDelivery TransactionParticipant::delete_commit_decisions(const CommandCall& call, RespWriter& reply,
                                                              WaitingCommand* waiting) {
  for (const std::string_view id : TransactionStep::of(call.argv).keys) decisions_.erase(std::string(id));
  released_ = true;
  const size_t start = reply.size();
  return runner_.conclude(call, reply, start, runner_.run_evaluator(call, reply, waiting), waiting);
}

// Handles a release by the coordinator, or another node's question to the anchor (the range that records the decision)
// whether the transaction has committed.
ReplyDelivery TransactionParticipant::release_locks_or_report_outcome(const CommandCall& call, RespWriter& reply) {
  const CommandSpec* spec = call.spec;
  const TransactionStep step = TransactionStep::of(call.argv);
  if (spec == &kReleaseStep) advance_script_clock(replica_, step);
  const Holder* holder = spec == &kReleaseStep ? find_holder_by_step_token(step) : locks_.find(step.id);
  const bool in_memory = holder != nullptr && holder->intent_order == 0;
  const uint64_t seen_batch = in_memory ? holder->seen_batch : 0;
  // The anchor decides only while it has its locks. So once they are gone, the absence of a decision is final.
  if (in_memory && (spec == &kReleaseStep || !CAIRN_PLANTED("abort-without-fence"))) release_locks(*holder);
  if (in_memory) replica_.trace(call.target, {TraceStepKind::kUnlocked});
  if (spec == &kAskAnchorStep)
    return reply_after_leadership_check(call, reply, decisions_.contains(step.id) ? kCommitted : kAborted,
                                        runner_.batches().newest());
  if (killed_.contains(step.id)) return write_step_reply(reply, kScriptKilled);
  if (!in_memory && !CAIRN_PLANTED("lock-not-confirmed")) return write_step_reply(reply, kLocksLost);
  // A coordinator that has missed the start of a load has read partial data.
  if (const uint64_t fence = replica_.retention.import;
      fence != 0 && !read_fence_error(fence).empty() && numeric_step_argument(step, StepWord::kFence) != fence)
    return write_step_reply(reply, error_reply(read_fence_error(fence)));
  return reply_after_leadership_check(call, reply, kStepDone, seen_batch);
}

ReplyDelivery TransactionParticipant::reply_after_leadership_check(const CommandCall& call, RespWriter& reply,
                                                                   std::string_view text, uint64_t seen_batch) {
  const size_t start = reply.size();
  reply.raw(text);
  return runner_.batches().settle_read(call, reply, start, runner_.batches().next_order(), seen_batch);
}

std::string TransactionParticipant::try_lock_at_once(const CommandCall& call) {
  CAIRN_ASSERT(call.spec == &kTryStep);
  runner_.begin_turn();
  const std::string_view id = TransactionStep::of(call.argv).id;
  const bool had_locks = locks_.find(id) != nullptr;
  std::string bytes;
  RespWriter reply(bytes, call.proto);
  if (lock_keys_and_read(call, reply, nullptr, false) == ReplyDelivery::kWritten) return bytes;
  if (!had_locks) release_locks(*locks_.find(id));  // The coordinator has not learned the token.
  return {};
}

bool TransactionParticipant::confirms_locks_at_once(std::string_view id, std::string_view token) {
  const Holder* holder = find_holder_by_step_token({id, token, {}, {}});
  return holder != nullptr && holder->seen_batch <= runner_.batches().done() && replica_.retention.import == 0 &&
         replica_.may_read_by_lease(replica_.loop.now());
}

// The other ranges may acknowledge later writes from now on, so a follower's read must not miss this one. A step that
// still waits has written nothing that a follower or a scan could wait for.
void TransactionParticipant::show_commit_or_drop_locks(std::string_view id) {
  if (const Holder* holder = locks_.find(id)) return release_locks(*holder);
  shown_batch_ = std::max(shown_batch_, runner_.batches().newest());
}

ReplyDelivery TransactionParticipant::lock_keys_and_read(const CommandCall& call, RespWriter& reply,
                                                         const WaitingCommand* waiting, bool may_wait) {
  const TransactionStep step = TransactionStep::of(call.argv);
  // The key that stands for a whole range may have moved. So the coordinator is told the fences, and checks the others.
  const bool checks_fences = !replica_.shape.fenced.empty() &&
                             !(call.spec == &kLockStep && requested_lock_mode(step) == LockMode::kWholeRange &&
                               replica_.host.level() >= kDatabaseZeroLevel && !has_lost_all_keys(replica_.shape));
  for (const std::string_view key : step.keys) {
    if (!replica_.shape.holds(sharding::key_slot(key), key)) return write_step_reply(reply, kReshaped);
    const auto fences = [&](const std::string& prefix) { return key.starts_with(prefix); };
    if (checks_fences && std::ranges::any_of(replica_.shape.fenced, fences))
      return write_step_reply(reply, error_reply(kFenced));
  }
  Holder* holder = step.token.empty() ? locks_.find(step.id) : find_holder_by_step_token(step);
  if (holder != nullptr ? holder->intent_order != 0 : !step.token.empty()) return write_step_reply(reply, kLocksLost);
  const Instant now = replica_.loop.now();
  const LockMode mode = holder != nullptr ? holder->mode : requested_lock_mode(step);
  if ((holder == nullptr && (now < drains_until_ || snapshot_)) || !can_grant_locks(call, mode, holder)) {
    replica_.trace(call.target, {TraceStepKind::kLocksTaken});
    return write_step_reply(reply, kKeysTaken);
  }
  if (holder == nullptr) holder = &locks_.add_holder({std::string(step.id), next_lock_token(), mode});
  holder->lease_end =
      std::max(holder->lease_end,
               (waiting != nullptr ? last_renewed_at(awaiting_, step.id, waiting->arrived) : now) + kLockLease);
  if (holder->keys.empty()) holder->keys.reserve(step.keys.size());
  for (const std::string_view key : step.keys) locks_.lock_key(*holder, key);
  // The coordinator may have a far larger budget than this node. Nothing is prepared yet, so the leader is free to
  // refuse.
  if (holder->key_bytes > MemoryBudget::kSmallBytes) {
    MemoryBudget& budget = MemoryBudget::or_unlimited(replica_.options.memory);
    if (!budget.try_reserve(holder->memory, MemoryConsumer::kTransactions, holder->key_bytes)) {
      release_locks(*holder);
      return write_step_reply(reply, error_reply(budget.refuse(MemoryConsumer::kTransactions)));
    }
  }
  if (!step.keys.empty())
    replica_.trace(call.target,
                   {.kind = TraceStepKind::kLocked, .why = describe_lock_mode(mode), .first = step.keys.size()});

  // Continue as a plain read of rows, which bypasses the key queues. Commands in those queues may be waiting for the
  // locks just taken.
  const std::string token = holder->token;
  std::vector<std::string_view> words(call.argv.begin(), call.argv.end());
  words[0] = kRowsStep.name;
  words[3] = token;
  return read_locked_rows({&kRowsStep, words, call.place, call.proto, call.target}, reply, nullptr, may_wait);
}

// Whether the locks can be granted now. A kLockStep has waited in the queues, so its keys are known to be free.
bool TransactionParticipant::can_grant_locks(const CommandCall& call, LockMode mode, const Holder* holder) {
  if (call.spec == &kLockStep || (holder != nullptr && mode == LockMode::kWholeRange)) return true;
  const KeyNames redeemed = consume_key_reservations(call);  // The commands that wait for these keys have not begun.
  if (mode == LockMode::kWholeRange || (holder == nullptr && has_earlier_range_lock_request(nullptr))) return false;
  if (holder == nullptr && write_holder_ != 0 && mode != LockMode::kShared) return false;
  return std::ranges::all_of(TransactionStep::of(call.argv).keys, [&](std::string_view key) {
    if (holder != nullptr && locks_.has_lock_on_key(*holder, key)) return true;
    const bool is_next = redeemed.contains(key) || (queues_.may_use(nullptr, key) && !change_waiters_.is_reserved(key));
    return is_next && locks_.conflicting_holder(key, mode == LockMode::kShared, holder) == nullptr;
  });
}

// Only a blocked client's attempt can use a reservation. Such a request is recognized by its `watches` flag.
KeyNames TransactionParticipant::consume_key_reservations(const CommandCall& call) {
  const TransactionStep step = TransactionStep::of(call.argv);
  KeyNames redeemed;
  if (!change_waiters_.any_reserved() || !RowRequest::decode(step.body).value_or(RowRequest()).watches) return redeemed;
  for (const std::string_view key : step.keys) {
    if (!change_waiters_.end_reservations(key)) continue;
    if (!queues_.has_started_command_on_key(key)) redeemed.emplace(key);
    released_ = true;
    replica_.touch();
  }
  return redeemed;
}

// The reply waits neither for a commit nor for a leadership check. The transaction's last step in this range does both.
ReplyDelivery TransactionParticipant::read_locked_rows(const CommandCall& call, RespWriter& reply,
                                                       WaitingCommand* waiting, bool may_wait) {
  Holder* holder = find_holder_by_step_token(TransactionStep::of(call.argv));
  if (holder == nullptr) return write_step_reply(reply, kLocksLost);
  const size_t start = reply.size();
  reply.raw(RowAnswer::encode_header(holder->token, runner_.evaluator().version_counter()));
  const Evaluation result = runner_.run_evaluator(call, reply, waiting);
  if (result.outcome == Evaluation::Outcome::kReplied) {
    holder->seen_batch = std::max(holder->seen_batch, result.seen_batch);
    if (!CAIRN_PLANTED("follower-misses-shown-rows")) shown_batch_ = std::max(shown_batch_, result.seen_batch);
    append_awaited_keys(runner_.blocked_clients(), change_waiters_, call, reply);
    return ReplyDelivery::kWritten;
  }
  reply.rollback(start);
  return may_wait ? runner_.conclude(call, reply, start, result, waiting) : ReplyDelivery::kDeferred;
}

ReplyDelivery TransactionParticipant::stage_rows(const CommandCall& call, RespWriter& reply, WaitingCommand* waiting) {
  const TransactionStep step = TransactionStep::of(call.argv);
  const auto piece = PrepareRequest::decode(step.body);
  const Holder* holder = find_holder_by_step_token(step);
  if (!piece || holder == nullptr || holder->intent_order != 0 || holder->mode == LockMode::kShared ||
      !runner_.write_stager().ensure_unfinished_prefixes_loaded())
    return write_step_reply(reply, kLocksLost);
  end_snapshot_lock();
  // Even if the transaction aborts, no later write of these keys may get the same version.
  runner_.evaluator().reserve_versions(piece->last_version);
  Prefixes prefixes;
  for (Decoder in(piece->keys); in.ok() && !in.at_end();) {
    const std::string_view prefix = in.bytes();
    prefixes.insert(RowTranslation(prefix, replica_.shape.keyspace_id).to_target(prefix));
  }
  runner_.write_stager().list_rows_of_transaction(step.id, std::move(prefixes));
  const size_t start = reply.size();
  return runner_.conclude(call, reply, start, runner_.run_evaluator(call, reply, waiting), waiting);
}

ReplyDelivery TransactionParticipant::write_intent_or_commit(const CommandCall& call, RespWriter& reply,
                                                             WaitingCommand* waiting) {
  const TransactionStep step = TransactionStep::of(call.argv);
  const auto request = PrepareRequest::decode(step.body);
  if (killed_.contains(step.id) && !CAIRN_PLANTED("killed-script-commits"))
    return write_step_reply(reply, kScriptKilled);
  Holder* holder = find_holder_by_step_token(step);
  if (!request || holder == nullptr || holder->intent_order != 0 || holder->mode == LockMode::kShared ||
      holder->keys.empty() || used_outdated_indexes(replica_, runner_.evaluator(), step))
    return write_step_reply(reply, kLocksLost);
  // The next leader deletes staged rows, so an intent cannot rely on them.
  if (!request->decides && runner_.write_stager().has_rows_of_transaction(step.id))
    return write_step_reply(reply, kLocksLost);
  // A coordinator with outdated feed settings may have left events out.
  if (const Feed& feed = runner_.batches().feed().feed();
      feed.is_on() && numeric_step_argument(step, StepWord::kFeedVersion) < feed.version)
    return write_step_reply(reply, kLocksLost);
  // Refuse effects that were evaluated before an import began or ended.
  if (!runner_.batches().is_import_fence_unchanged(numeric_step_argument(step, StepWord::kFence)))
    return write_step_reply(reply, kLocksLost);
  if (!admits_receipts(request->receipts) && !CAIRN_PLANTED("forwarded-transaction-unfenced"))
    return write_step_reply(reply, kLocksLost);
  if (!CAIRN_PLANTED("prepare-keeps-snapshot-lock")) end_snapshot_lock();
  runner_.evaluator().reserve_versions(request->last_version);
  advance_script_clock(replica_, step);
  const size_t start = reply.size();
  Evaluation result = runner_.run_evaluator(call, reply, waiting);
  if (result.outcome != Evaluation::Outcome::kReplied || result.lacks_space)
    return runner_.conclude(call, reply, start, result, waiting);
  result.seen_batch = std::max(result.seen_batch, holder->seen_batch);
  std::vector<std::string> others;
  for (Decoder in(request->others); !in.at_end();) others.emplace_back(in.bytes());
  replica_.trace(call.target, {request->decides ? TraceStepKind::kDecided : TraceStepKind::kPrepared});
  if (!request->decides) {
    convert_locks_to_intent(*holder, others.empty() ? "" : others.front(), request->receipts);
    if (request->has_listed) locks_.block_all_writes(*holder);
  } else {
    result.seen_batch = std::max(result.seen_batch, log_receipts(request->receipts));
    const Instant now = replica_.loop.now();
    if (!others.empty()) decisions_[holder->id] = {holder->keys.front(), std::move(others), now, now + kLockLease};
    // A step that was refused has no effects. The transaction aborts then, and its staged rows must go.
    if (result.effect_bytes > 0) runner_.write_stager().keep_rows_of_transaction(holder->id);
    release_locks(*holder);
  }
  return runner_.conclude(call, reply, start, result, waiting);
}

ReplyDelivery TransactionParticipant::commit_or_abort_intent(const CommandCall& call, RespWriter& reply,
                                                             WaitingCommand* waiting) {
  const Holder* holder = locks_.find(TransactionStep::of(call.argv).id);
  if (holder == nullptr || holder->intent_order == 0) {
    if (holder != nullptr) release_locks(*holder);
    // A killed script has prepared no writes in this range.
    if (killed_.contains(TransactionStep::of(call.argv).id)) return write_step_reply(reply, kScriptKilled);
    return reply_after_leadership_check(call, reply, kStepDone, runner_.batches().newest());
  }
  const size_t start = reply.size();
  const Evaluation result = runner_.run_evaluator(call, reply, waiting);
  if (result.outcome == Evaluation::Outcome::kReplied) {
    if (decode_commits(TransactionStep::of(call.argv).body) && !CAIRN_PLANTED("intent-drops-receipts"))
      log_receipts(holder->receipts);
    release_locks(*holder);
    replica_.trace(call.target, {TraceStepKind::kResolved});
  }
  return runner_.conclude(call, reply, start, result, waiting);
}

ReplyDelivery TransactionParticipant::await_key_change(const CommandCall& call, RespWriter& reply) {
  if (CAIRN_PLANTED("returned-turn-wakes-nobody") && TransactionStep::of(call.argv).body.empty())
    return write_step_reply(reply, kStepDone);
  const size_t start = reply.size();
  (void)runner_.run_evaluator(call, reply, nullptr);
  const bool changed = reply.size() > start;
  released_ = released_ || change_waiters_.any_reserved();
  replica_.touch();
  if (changed) return ReplyDelivery::kWritten;
  return change_waiters_.register_or_replace_waiter(call, replica_.loop.now()) ? ReplyDelivery::kDeferred
                                                                               : write_step_reply(reply, kStepDone);
}

std::string_view TransactionParticipant::renew_lock_lease(const TransactionStep& step) {
  if (killed_.contains(step.id)) return kScriptKilled;
  Holder* holder = locks_.find(step.id);
  if (holder == nullptr && step.token == kAwaitsLocks && !CAIRN_PLANTED("waiter-loses-its-place")) {
    awaiting_.insert_or_assign(std::string(step.id), replica_.loop.now());
    return kStepDone;
  }
  if (holder == nullptr) return kLocksLost;
  holder->lease_end = replica_.loop.now() + kLockLease;
  holder->runs_script = !step.body.empty();
  holder->was_renewed = true;
  return kStepDone;
}

// ---- receipts of forwarded transactions ----

// The client's node may have asked about a request since it arrived, and heard that it was not applied. It must then
// never commit, because that node sends it again.
bool TransactionParticipant::admits_receipts(std::string_view receipts) {
  return std::ranges::all_of(TransactionReceipt::decode_all(receipts), [this](const TransactionReceipt& receipt) {
    return receipt.range == replica_.range && receipt.term == term_ &&
           replica_.write_receipts.admit(receipt.origin, receipt.request, 0);
  });
}

uint64_t TransactionParticipant::log_receipts(std::string_view receipts) {
  if (receipts.empty()) return 0;
  runner_.batches().force_entry();  // A transaction that only publishes has no effects.
  for (const TransactionReceipt& receipt : TransactionReceipt::decode_all(receipts))
    replica_.write_receipts.add_to_next_entry(receipt.origin, receipt.request, receipt.reply);
  return runner_.batches().newest();
}

WriteStatus TransactionParticipant::status_by_intents(NodeId origin, uint64_t request) {
  const auto is_asked_for = [&](const TransactionReceipt& one) {
    return one.origin == origin && one.request == request;
  };
  for (const auto& [id, holder] : locks_.holders()) {
    if (std::ranges::none_of(TransactionReceipt::decode_all(holder.receipts), is_asked_for)) continue;
    const Duration patience = std::max(replica_.host.wait_for_leader(), replica_.host.wait_for_outcome());
    const bool is_stuck = replica_.loop.now() >= holder.intent_since + patience;
    return is_stuck ? WriteStatus::kCannotTell : WriteStatus::kNotYet;
  }
  return WriteStatus::kNotApplied;
}

// ---- holders ----

std::string TransactionParticipant::next_lock_token() {
  std::string token;
  for (const uint64_t part : {uint64_t{replica_.range.value}, term_.value, replica_.leaderships, ++tokens_})
    put_varint(token, part);
  return token;
}

LockTable::Holder* TransactionParticipant::find_holder_by_step_token(const TransactionStep& step) {
  Holder* holder = locks_.find(step.id);
  return holder != nullptr && holder->token == step.token ? holder : nullptr;
}

void TransactionParticipant::convert_locks_to_intent(Holder& holder, std::string_view anchor,
                                                     std::string_view receipts) {
  CAIRN_ASSERT(holder.intent_order == 0 && holder.mode != LockMode::kShared && !holder.keys.empty());
  released_ = released_ || holder.mode == LockMode::kWholeRange;
  locks_.downgrade_to_key_locks(holder);
  holder.intent_order = runner_.batches().next_order();
  holder.intent_since = replica_.loop.now();
  holder.anchor = anchor;
  holder.receipts = receipts;
}

void TransactionParticipant::release_locks(const Holder& holder) {
  runner_.write_stager().abandon_rows_of_transaction(holder.id);
  locks_.remove_holder_and_locks(holder);
  released_ = true;
  replica_.touch();
}

// Even a key with a shared lock can change: a read does not wait for such locks, and deletes the key if it has expired.
void TransactionParticipant::note_effects(const CommandCall& call, std::string_view operations) {
  if (!change_waiters_.empty())
    change_waiters_.wake_waiters_of_written_keys(operations, has_databases(replica_.shape), replica_.loop.now());
  if (snapshot_ && !is_read_or_shared_lock(call) && !is_transaction_step(*call.spec)) end_snapshot_lock();
  if (locks_.has_shared()) for_each_key(*call.spec, call.argv, [&](std::string_view key) { break_shared_locks(key); });
}

void TransactionParticipant::break_shared_locks(std::string_view key) {
  for (const Holder* holder = locks_.conflicting_holder(key, false);
       holder != nullptr && holder->mode == LockMode::kShared; holder = locks_.conflicting_holder(key, false))
    release_locks(*holder);
}

void TransactionParticipant::set_range_write_lock_holder(uint64_t id) {
  CAIRN_ASSERT_MSG((id == 0) != (write_holder_ == 0), "a range has one write hold at a time");
  write_holder_ = id;
  released_ = released_ || id == 0;
  replica_.touch();
}

void TransactionParticipant::drop_origin(NodeId node) {
  release_unprepared_locks_if([&](const Holder& holder) { return coordinator_of_transaction(holder.id) == node; });
  if (snapshot_ && coordinator_of_transaction(snapshot_->id) == node) end_snapshot_lock();
  for (auto& [id, holder] : locks_.holders())
    holder.lease_end = coordinator_of_transaction(id) == node ? 0 : holder.lease_end;
  for (auto& [id, decision] : decisions_) decision.due = coordinator_of_transaction(id) == node ? 0 : decision.due;
}

bool TransactionParticipant::has_waiters_blocked_by_node(NodeId node) const {
  if (queues_.held(WaitsFor::kLock) == 0) return false;
  const auto is_its = [node](const Holder* holder) {
    return holder != nullptr && coordinator_of_transaction(holder->id) == node;
  };
  const auto is_locked_by_it = [&](const std::string& key) { return is_its(locks_.conflicting_holder(key, false)); };
  return std::ranges::any_of(queues_.all(), [&](const auto& entry) {
    const WaitingCommand& waiting = entry.second;
    if (waiting.command.target().node == node) return false;
    const auto& keys = queues_.keys_of(waiting);
    // A command without keys, such as SCAN or FLUSHDB, may wait for any holder.
    return keys.empty() ? waiting.waits_for == WaitsFor::kLock : std::ranges::any_of(keys, is_locked_by_it);
  });
}

size_t TransactionParticipant::kill_scripts() {
  size_t killed = 0;
  for (const auto& [id, holder] : locks_.holders()) {
    if (!holder.runs_script || holder.intent_order != 0) continue;
    killed_[id] = replica_.loop.now() + 2 * kLockLease;
    ++killed;
  }
  return killed;
}

std::vector<TransactionParticipant::Overdue> TransactionParticipant::collect_overdue_transactions() {
  std::vector<Overdue> overdue;
  const Instant now = replica_.loop.now();
  for (auto& [id, holder] : locks_.holders()) {
    if (holder.intent_order == 0 || now < holder.lease_end) continue;
    holder.lease_end = now + kResolveAgainAfter;
    overdue.push_back({id, false, holder.keys.front(), {holder.anchor}});
  }
  for (auto& [id, decision] : decisions_) {
    if (now < decision.due) continue;
    decision.due = now + kResolveAgainAfter;
    overdue.push_back({id, true, decision.key, decision.others});
  }
  return overdue;
}

}  // namespace cairn::server
