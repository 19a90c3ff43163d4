#include "server/coordination/transactions/transaction_groups.h"

#include <algorithm>
#include <ranges>

#include "base/assert.h"
#include "base/plant.h"
#include "server/call/outcome.h"
#include "server/call/trace/trace_recorder.h"
#include "server/cluster/planner/quorum_loss_planner.h"
#include "server/cluster/state/data_plane_metrics.h"
#include "server/cluster/state/node_state.h"
#include "server/commands/blocking/attempt.h"
#include "server/commands/index/tolerance.h"
#include "server/commands/scripting/script_call.h"
#include "server/commands/transaction.h"
#include "server/coordination/shared/leased_import.h"
#include "server/coordination/transactions/forwarded_batch.h"
#include "server/ranges/ranges.h"
#include "server/replica/commit/range_clock.h"
#include "server/session/hub.h"
#include "sharding/key_encoding.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {

// Followers leave a group that has made no progress for this long. After that, the leaders' lock queues order them.
constexpr Duration kFollowsFor = 100 * kMillisecond;
// Later attempts count as no progress, because a group that keeps losing its locks would hold its followers for ever.
constexpr uint32_t kAttemptsWithProgress = 2;
constexpr uint32_t kCollisionsMax = 8;  // After this many lock conflicts, a group locks whole ranges.
constexpr Duration kPauseMax = 20 * kMillisecond;
// One SCAN needs the range of its cursor, and at times the next one. A script that lists more locks all ranges.
constexpr uint32_t kRangesListedSinglyMax = 2;
// A receipt is logged. If the reads of a forwarded pipeline have longer replies, its own node coordinates it.
constexpr size_t kReadBytesInReceiptMax = 16U << 10U;
// The node remembers this many scripts that list keys, and then starts over.
constexpr size_t kListingScriptsMax = 1000;

constexpr std::string_view kNeverLocked =
    "-CLUSTERDOWN the keys of the transaction could not be locked in time; the command was not applied\r\n";
constexpr std::string_view kStopsUndecided =
    "-INDETERMINATE the request may have been applied: the node is shutting down\r\n";

// Whether the command replaces its keys with strings, whatever they were before.
bool only_overwrites(const OwnedCommand& command) {
  const std::string_view name = command.spec()->name;
  if (name != "SET") return name == "MSET" || name == "SETEX" || name == "PSETEX";
  if (command.words() != 5) return command.words() == 3;
  std::vector<std::string_view> argv;
  const std::string_view option = command.call(argv).argv[3];
  return equals_ignoring_case(option, "EX") || equals_ignoring_case(option, "PX");
}

// Identifies the script if the batches consist of a single script call.
std::optional<uint64_t> sole_script_identity(const std::vector<TransactionBatch>& batches) {
  const OwnedCommand& command = batches.front().first();
  if (count_members(batches) > 1 || is_exec(*command.spec()) || (command.spec()->flags & kRunsScripts) == 0)
    return std::nullopt;
  std::vector<std::string_view> argv;
  return ScriptCall::parse(command.call(argv).argv).transform(&ScriptCall::program_identity_hash);
}

// The keyspace may have been converted since the commands were sent, or have given their keys to others. If those are
// several, the transaction runs in `default`, whose transactions follow the prefix rules.
KeyspaceId present_keyspace_of(const std::vector<TransactionBatch>& batches, const KeyspaceChoices& choices,
                               CommandScope scope) {
  const KeyspaceId keyspace = choices.successor_of(batches.front().keyspace());
  if (is_default(keyspace) || !choices.has_moved_prefixes()) return keyspace;
  std::set<KeyspaceId> takers;
  bool is_of_database = true;
  for (const TransactionBatch& batch : batches) {
    // The other keys of a script that was sent after a SELECT are still here.
    const auto runs_scripts = [](const auto& one) { return (one.command.spec()->flags & kRunsScripts) != 0; };
    if (scope != CommandScope::kDatabaseZero && std::ranges::any_of(batch.members, runs_scripts)) return keyspace;
    batch.for_each_named_key([&](std::string_view key) {
      const KeyspaceId taker = *takers.insert(choices.keyspace_of({0, keyspace}, key)).first;
      is_of_database = is_of_database && choices.database_zero->keyspace_of(key) == taker;
    });
  }
  if (takers.size() > 1) return is_of_database ? KeyspaceId() : keyspace;
  return takers.size() == 1 && choices.database_zero->has_leader(*takers.begin()) ? *takers.begin() : keyspace;
}

BatchResult result_of_batch(const TransactionBatch& batch, std::vector<std::string> replies,
                            TransactionEvaluator& evaluator) {
  BatchResult result{.replies = std::move(replies), .script_time_us = evaluator.last_script_time_us()};
  std::vector<std::string_view> argv;
  for (size_t i = 0; i < batch.members.size(); ++i) {
    const OwnedCommand& command = batch.members[i].command;
    if (!is_attempt(*command.spec()) || result.replies[i].starts_with(verdict_text(Verdict::kReply))) continue;
    for_each_key(*command.spec(), command.call(argv).argv, [&](std::string_view key) {
      result.moments.emplace(key, evaluator.rows().find_or_add_key(key).moment);
    });
  }
  return result;
}

}  // namespace

void TransactionGroups::for_each_batch(const std::function<void(TransactionBatch&)>& visit) {
  for (auto& [number, group] : groups_) {
    std::ranges::for_each(group.batches, visit);
    std::ranges::for_each(group.followers, visit);
  }
}

// ---- attempts ----

void TransactionGroups::start_attempt_later(const Group& group, Duration delay) {
  Task task = [this, number = group.number] { start_attempt(number); };
  delay == 0 ? loop_.run_later(std::move(task)) : void(loop_.run_after(delay, std::move(task)));
}

void TransactionGroups::start_attempt(uint64_t number) {
  if (!groups_.contains(number)) return;
  Group& group = groups_.at(number);
  CAIRN_ASSERT_MSG(!group.attempt, "a group would have two attempts at once");
  ++group.attempts;
  const auto gone =
      std::ranges::stable_partition(group.batches, [&](const auto& one) { return owner_.is_wanted(one); });
  Batches unwanted(std::make_move_iterator(gone.begin()), std::make_move_iterator(gone.end()));
  group.batches.erase(gone.begin(), gone.end());
  if (group.batches.empty()) {
    start_followers(group);
    groups_.erase(number);
  } else {
    begin_attempt_of(group);
  }
  for (TransactionBatch& batch : unwanted) owner_.on_unwanted(std::move(batch));
}

// The group may have ended when this returns.
void TransactionGroups::begin_attempt_of(Group& group) {
  std::vector<OwnedCommand> commands;
  for (const TransactionBatch& batch : group.batches) {
    for (const PendingTransaction& member : batch.members) commands.push_back(member.command);
  }
  const bool can_span = node_.level() >= kDatabaseZeroLevel;
  CommandScope scope =
      can_span ? scope_of_commands(commands, *hub_.keyspaces.database_zero) : CommandScope::kOwnKeyspace;
  const KeyspaceId keyspace = present_keyspace_of(group.batches, hub_.keyspaces, scope);
  if (can_span && is_default(keyspace)) scope = CommandScope::kDatabaseZero;
  if (std::exchange(group.keyspace, keyspace) != keyspace) group.further_keys.clear();
  const auto script = listing_scripts_.empty() ? std::nullopt : sole_script_identity(group.batches);
  if (script && listing_scripts_.contains(*script))
    group.listings = std::max(group.listings, kRangesListedSinglyMax + 1);
  if (group.listings > kRangesListedSinglyMax) {
    if (group.listed_keyspaces.empty()) group.listed_keyspaces.insert(keyspace);
    for (const KeyspaceId listed : group.listed_keyspaces) {
      for (const sharding::RangeMap::Span& span : ranges_.map().spans(listed)) {
        const std::string start = is_ordered(listed) ? span.start_key : sharding::slot_bound(listed, span.first_slot);
        group.further_keys.emplace(routing_key_for_position(listed, start), listed);
      }
    }
  }
  // An earlier attempt may have listed a keyspace that has been converted or deleted since.
  std::erase_if(group.further_keys,
                [&](const FurtherKey& key) { return key.stands_in && router_.is_keyspace_deleted(*key.stands_in); });
  const ReplyTarget& target = commands.front().target();
  const TransactionStepSender sender =
      TransactionStepSender(ranges_, router_, keyspace, node_, target.consistency).with_trace_id(target.trace);
  if (target.trace != 0)
    loop_.traces().add(target.trace, {}, {.kind = TraceStepKind::kTransactionBegun, .first = group.attempts});
  const auto before_prepare = [this, number = group.number] {
    Group& preparing = groups_.at(number);
    if (!std::ranges::all_of(preparing.batches, [&](const auto& one) { return owner_.is_wanted(one); })) return false;
    return add_receipts_to_attempt(preparing);
  };
  TransactionEvaluator::Facts facts = evaluator_settings_for(keyspace, scope);
  TransactionAttempt::Plan plan = make_attempt_plan(group, facts, scope);
  facts.lacks_old_rows = plan.overwrites;
  const auto attempt = group.attempt = std::make_shared<TransactionAttempt>(
      loop_, intent_resolver_, sender, std::move(plan),
      std::make_shared<TransactionEvaluator>(std::move(commands), std::move(facts)),
      TransactionAttempt::Owner{before_prepare,
                                [this, number = group.number](End how) { finish_or_retry(number, how); }});
  attempt->start(std::exchange(group.further_keys, {}));
}

TransactionAttempt::Plan TransactionGroups::make_attempt_plan(Group& group, const TransactionEvaluator::Facts& facts,
                                                              CommandScope scope) {
  TransactionAttempt::Plan plan{.id = {}, .without_text = true, .is_group = count_members(group.batches) > 1};
  for (const uint64_t part :
       {uint64_t{node_.identity.node.value}, uint64_t{node_.identity.incarnation.value}, ++last_number_})
    put_varint(plan.id, part);
  if (facts.keyspaces.spans_database()) plan.id += kAcrossKeyspacesMark;
  plan.follows_moves = facts.level >= kDatabaseZeroLevel && loop_.now() < group.began + patience_with_moves(node_);
  plan.known_fences = hub_.keyspaces.known_fences;
  plan.must_divide = scope == CommandScope::kBoth;
  plan.overwrites = !facts.needs_old_rows();
  plan.has_only_runs = plan.is_group && std::ranges::all_of(group.batches, &TransactionBatch::is_run);
  plan.anchor = group.anchor;
  bool writes = group.writes;
  for (const TransactionBatch& batch : group.batches) {
    for (const PendingTransaction& member : batch.members) {
      const CommandSpec& spec = *member.command.spec();
      writes = writes || !member.only_reads;
      plan.watches = plan.watches || member.watches;
      const bool overwrites = plan.without_text && only_overwrites(member.command);
      plan.without_text = overwrites || (plan.without_text && ignores_string_values(spec));
      plan.overwrites = plan.overwrites && (overwrites || CAIRN_PLANTED("reader-takes-keys-for-absent"));
      plan.takes_room = plan.takes_room || (spec.flags & (kDenyOom | kRunsScripts)) == kDenyOom;
      plan.runs_scripts = plan.runs_scripts || (spec.flags & kRunsScripts) != 0;
    }
  }
  if (plan.runs_scripts && !plan.is_group && !group.killed) group.killed = std::make_shared<bool>(false);
  plan.killed = group.killed;
  // A time that is far ahead has come from a wrong clock, and is not passed on.
  if (script_time_us_ / 1000 <= loop_.wall_ms() + RangeClock::kFarAheadMs) plan.script_time_us = script_time_us_;
  const bool whole = group.collisions >= kCollisionsMax || group.listings > 0;
  plan.mode = whole ? LockMode::kWholeRange : writes ? LockMode::kExclusive : LockMode::kShared;
  plan.in_order = group.in_order || whole;
  const TransactionBatch& first = group.batches.front();
  // A woken client's key is reserved for it. In the queue for the lock, it would stand behind the commands that wait.
  const bool is_woken = plan.watches && !first.members.front().may_forward;
  if (!plan.in_order && !first.has_many_keys() && !group.mixed_on && !is_woken)
    plan.contested_key = first.contested_key;
  if (group.batches.size() > 1 || first.origin) return plan;
  plan.writer = first.first().target().id;
  plan.awaits_all = hub_.listeners.tracking.tracks(plan.writer);
  std::vector<std::string_view> argv;
  for (Decoder in(watch_marks_of(first.first(), argv)); !in.at_end();) {
    const std::string_view key = in.bytes();
    plan.marks.emplace(key, in.bytes());
  }
  return plan;
}

KeyspaceSettings TransactionGroups::settings_of(KeyspaceId keyspace) const {
  const KeyspaceRecord& record = node_.directory.keyspace(keyspace);
  KeyspaceSettings facts{
      std::string(node_.directory.feed(keyspace)),
      {record.retention_ms, leased_import(keyspace, hub_), hub_.size_limits->cache_state_of(keyspace)}};
  facts.indexes = node_.directory.indexes(keyspace).catalog;
  // During a recovery, ranges that have lost postings serve before the metadata says that the indexes are built again.
  if (facts.indexes && has_unrecorded_lost_nodes(node_.identity.given_up, node_.directory))
    facts.indexes = indexing::with_pending_repairs(*facts.indexes);
  return facts;
}

// The fenced prefixes give a script a proper error for a key that the transaction cannot reach.
TransactionEvaluator::Facts TransactionGroups::evaluator_settings_for(KeyspaceId keyspace, CommandScope scope) const {
  KeyspaceSettings own = settings_of(keyspace);
  sharding::RangeDescriptor shape;
  shape.keyspace_id = keyspace;
  shape.feed = own.feed;
  std::shared_ptr<const DatabaseZero> spanned;
  TransactionKeyspaces::Others others;
  const std::shared_ptr<const DatabaseZero>& database = hub_.keyspaces.database_zero;
  if (scope == CommandScope::kDatabaseZero && !(database->routes.empty() && is_default(keyspace))) {
    spanned = database;
    for (const KeyspaceId other : database->keyspaces_of_prefix({})) {
      if (other != keyspace) others.emplace(other, settings_of(other));
    }
    for (const DatabaseZero::Route& route : database->routes) {
      if (!route.has_leader) shape.fenced.push_back(route.prefix);
    }
  } else {
    shape.number = node_.directory.keyspace(keyspace).number;
    for (const KeyspaceChoices::Rule& rule : hub_.keyspaces.rules) {
      if (rule.from == keyspace) shape.fenced.push_back(rule.prefix);
    }
    for (const auto& [former, prefix] : hub_.keyspaces.former_prefixes) {
      if (former == keyspace && !is_default(keyspace)) shape.fenced.push_back(prefix);
    }
  }
  return {TransactionKeyspaces(std::move(own), std::move(spanned), std::move(others)),
          std::move(shape),
          audience_,
          node_.level(),
          node_.options.replica,
          loop_.random() | 1};
}

// The replies of forwarded batches commit with their writes, so that their nodes can learn them if this one dies.
// False: some batch has to go back to its node, and the others have to run again without it.
bool TransactionGroups::add_receipts_to_attempt(Group& group) {
  bool all_fit = true;
  TransactionEvaluator& evaluator = group.attempt->evaluator();
  auto replies = evaluator.replies().begin();
  for (TransactionBatch& batch : group.batches) {
    const auto first = std::exchange(replies, replies + std::ssize(batch.members));
    if (!batch.origin || !batch.origin->target.wants_receipt) continue;
    size_t read_bytes = 0;
    for (size_t i = 0; i < batch.members.size(); ++i)
      read_bytes += batch.members[i].only_reads ? first[static_cast<ptrdiff_t>(i)].size() : 0;
    BatchOrigin& origin = *batch.origin;
    origin.must_return = read_bytes > kReadBytesInReceiptMax;
    all_fit = all_fit && !origin.must_return;
    if (!all_fit) continue;
    const std::string reply = encode_batch_result(result_of_batch(batch, {first, replies}, evaluator));
    group.attempt->add_receipt({origin.target.node, origin.target.id, origin.range, origin.term, reply});
  }
  return all_fit;
}

// ---- the end of an attempt ----

void TransactionGroups::finish_or_retry(uint64_t number, End outcome) {
  Group& running = groups_.at(number);
  // Repeat a WATCH that has deleted an expired key, or its own deletion would count as a change.
  if (outcome == End::kDone && running.attempt->wrote() && running.batches.front().first().spec() == &kWatchCommand)
    outcome = End::kAgain;
  const bool again =
      outcome == End::kAgain || outcome == End::kCollision || outcome == End::kLists || outcome == End::kWrites;
  if (outcome != End::kDone) start_mixed_group();
  if (again && running.mixed_on && running.batches.size() > 1) return dissolve(number);
  if (again && loop_.now() < running.began + kAttemptsFor) return schedule_retry(running, outcome);
  if (outcome == End::kTooLarge && running.batches.size() > 1) return retry_with_first_half(running);
  Group group = std::move(groups_.extract(number).mapped());
  // The followers may still join the mixed group that has waited for this end.
  const uint64_t waiting_group = mixed_group_;
  start_followers(group);
  if (mixed_group_ == waiting_group) start_mixed_group();
  if (outcome == End::kDone) return finish(group);
  for (TransactionBatch& batch : group.batches) {
    const size_t members = batch.members.size();
    if (outcome == End::kApart || outcome == End::kTooLarge) {
      owner_.on_split(std::move(batch), outcome == End::kApart ? 1 : (members + 1) / 2);
    } else {
      counters_.transactions.failed.add_owned(members);
      owner_.on_failed(std::move(batch), again ? kNeverLocked : group.attempt->error());
    }
  }
}

void TransactionGroups::schedule_retry(Group& group, End outcome) {
  counters_.transactions.retries.add_owned();
  group.further_keys = group.attempt->take_further_keys();
  const bool lists_another =
      outcome == End::kLists && group.listed_keyspaces.insert(group.attempt->listed_keyspace()).second;
  group.attempt.reset();
  for (TransactionBatch& batch : group.batches) {
    if (batch.held_up == kNever) hot_keys_.count_conflict(batch, batch.held_up = loop_.now());
  }
  group.writes = group.writes || outcome == End::kWrites;
  group.collisions += outcome == End::kCollision ? 1 : 0;
  // An attempt that has locked all ranges can lack one only if the ranges have changed.
  if (outcome == End::kLists && group.listings++ > kRangesListedSinglyMax && !lists_another) outcome = End::kAgain;
  // After the first conflict, the group queues for its locks. Further failures come from ranges that are draining or
  // have just changed, so it backs off.
  const bool waited = std::exchange(group.in_order, true) && group.attempts > 1 && outcome == End::kAgain;
  start_attempt_later(group, waited ? std::min(group.attempts * kMillisecond, kPauseMax) : 0);
}

// If the members of a group that is too large ran one by one, each would hold the hot key for a commit of its own.
void TransactionGroups::retry_with_first_half(Group& group) {
  const auto half = group.batches.begin() + std::ssize(group.batches) / 2;
  group.followers.insert(group.followers.begin(), std::make_move_iterator(half),
                         std::make_move_iterator(group.batches.end()));
  group.batches.erase(half, group.batches.end());
  group.members_max = count_members(group.batches);
  group.attempt.reset();
  start_attempt_later(group, 0);
}

void TransactionGroups::finish(Group& group) {
  TransactionEvaluator& evaluator = group.attempt->evaluator();
  const size_t members = count_members(group.batches);
  CAIRN_ASSERT(evaluator.replies().size() == members);
  TransactionMetrics& metrics = counters_.transactions;
  (group.attempt->wrote() ? metrics.committed : metrics.read).add_owned(members);
  if (group.attempt->wrote()) metrics.groups.add_owned();
  counters_.replica.lookups.add(evaluator.lookups());
  note_script_time(evaluator.last_script_time_us());
  remember_listings(group);
  auto replies = std::make_move_iterator(evaluator.replies().begin());
  size_t member = 0;
  for (TransactionBatch& batch : group.batches) {
    const auto first = std::exchange(replies, replies + std::ssize(batch.members));
    BatchResult result = result_of_batch(batch, {first, replies}, evaluator);
    for (const size_t end = member + batch.members.size(); member < end; ++member)
      std::ranges::move(evaluator.script_calls(member), std::back_inserter(result.script_calls));
    if (batch.origin && batch.held_up != kNever) result.meeting_key = hot_keys_.meeting_key(batch, loop_.now());
    owner_.on_done(std::move(batch), std::move(result));
  }
}

void TransactionGroups::note_script_time(uint64_t time_us) {
  if (time_us == 0) return;
  const bool far_ahead = script_time_us_ / 1000 > time_us / 1000 + RangeClock::kFarAheadMs;
  script_time_us_ = far_ahead ? time_us : std::max(script_time_us_, time_us);
}

void TransactionGroups::remember_listings(const Group& group) {
  const std::optional<uint64_t> script = group.listings > 0 ? sole_script_identity(group.batches) : std::nullopt;
  if (!script) return;
  if (listing_scripts_.size() == kListingScriptsMax) listing_scripts_.clear();
  listing_scripts_.erase(*script);
  if (group.attempt->scanned_range_count() > kRangesListedSinglyMax) listing_scripts_.insert(*script);
}

void TransactionGroups::tick() {
  intent_resolver_.resolve_overdue_transactions();
  std::vector<std::shared_ptr<TransactionAttempt>> attempts;
  for (auto& [number, group] : groups_) {
    const bool counts = group.attempt && group.attempts <= kAttemptsWithProgress;
    if (loop_.now() >= (counts ? group.attempt->last_progress() : group.began) + kFollowsFor) start_followers(group);
    if (group.attempt) attempts.push_back(group.attempt);
  }
  for (const auto& attempt : attempts) attempt->renew_locks_and_check_timeouts();
}

void TransactionGroups::fail_all_for_shutdown() {
  claims_.clear();
  mixed_group_ = 0;
  auto groups = std::exchange(groups_, {});
  for (auto& [number, group] : groups) {
    if (group.attempt) group.attempt->cancel_for_shutdown();
  }
  for (auto& [number, group] : groups) {
    const bool unknown = group.attempt && group.attempt->wrote();
    for (TransactionBatch& batch : group.batches)
      owner_.on_failed(std::move(batch), unknown ? kStopsUndecided : kShuttingDown);
    for (TransactionBatch& batch : group.followers) owner_.on_failed(std::move(batch), kShuttingDown);
  }
}

}  // namespace cairn::server
