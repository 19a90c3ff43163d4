#include "server/coordination/transactions/transaction_coordinator.h"

#include <algorithm>
#include <ranges>

#include "base/assert.h"
#include "base/checksum.h"
#include "server/call/command_sink.h"
#include "server/call/outcome.h"
#include "server/call/trace/trace_recorder.h"
#include "server/cluster/state/data_plane_metrics.h"
#include "server/cluster/state/node_state.h"
#include "server/commands/keys.h"
#include "server/commands/scripting/script_call.h"
#include "server/coordination/shared/leased_import.h"
#include "server/ranges/ranges.h"
#include "server/replica/replica.h"
#include "server/resp/messages.h"
#include "server/session/hub.h"
#include "sharding/slot.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {

constexpr size_t kGroupMax = 128;
constexpr size_t kBytesInGroupMax = 128U << 10;  // A larger command does not join a group.
constexpr size_t kClaimsMax = 128;               // The most keys that one command claims for its group.
constexpr size_t kFewKeysMax = 32;               // A command with more keys counts as having many.
// A command waits this long behind a local group. After that, the leaders' lock queues order them.
constexpr Duration kFollowsFor = 100 * kMillisecond;
constexpr uint32_t kCollisionsMax = 8;  // After this many lock conflicts, a group locks whole ranges.
constexpr Duration kPauseMax = 20 * kMillisecond;
// One SCAN needs the range of its cursor, and at times the next one. A script that lists more locks all ranges.
constexpr uint32_t kRangesListedSinglyMax = 2;
// The node remembers this many scripts that list keys, and then starts over.
constexpr size_t kListingScriptsMax = 1000;

constexpr std::string_view kNeverLocked =
    "-CLUSTERDOWN the keys of the transaction could not be locked in time; the command was not applied\r\n";
constexpr std::string_view kStopsUndecided =
    "-INDETERMINATE the request may have been applied: the node is shutting down\r\n";

template <class Fn>
void for_each_key(const OwnedCommand& command, Fn fn) {
  std::vector<std::string_view> argv;
  const CommandCall call = command.call(argv);
  for_each_key(*call.spec, call.argv, fn);
}

bool has_many_keys(const OwnedCommand& command) {
  size_t count = 0;
  for_each_key(command, [&](std::string_view /*key*/) { ++count; });
  return count > kFewKeysMax;
}

// Whether the command never reads a string's value, so that values need not be fetched.
bool ignores_string_values(const CommandSpec& spec) {
  static constexpr std::array<std::string_view, 6> kNames{"DEL", "UNLINK", "EXISTS", "TOUCH", "MSET", "MSETNX"};
  return &spec == &kWatchCommand || std::ranges::find(kNames, spec.name) != kNames.end();
}

std::string_view watch_marks_of(const OwnedCommand& command, std::vector<std::string_view>& argv) {
  return is_exec(*command.spec()) ? command.call(argv).argv[1] : "";
}

// Identifies the script if the group consists of a single script call.
std::optional<uint64_t> sole_script_identity(const std::vector<TransactionCoordinator::Member>& members) {
  const CommandSpec& spec = *members.front().command.spec();
  if (members.size() > 1 || is_exec(spec) || (spec.flags & kRunsScripts) == 0) return std::nullopt;
  std::vector<std::string_view> argv;
  return ScriptCall::parse(members.front().command.call(argv).argv).transform(&ScriptCall::program_identity_hash);
}

// Whether the command may share a transaction with others. It may not if it has watches or its own consistency, because
// those would apply to the whole group, or if it is traced.
bool can_share_transaction(const TransactionCoordinator::Member& member) {
  std::vector<std::string_view> argv;
  return !member.alone && member.command.size() <= kBytesInGroupMax && watch_marks_of(member.command, argv).empty() &&
         member.command.spec() != &kWatchCommand && member.command.target().consistency == Consistency::kDefault &&
         member.command.target().trace == 0;
}

}  // namespace

bool TransactionCoordinator::execute(const CommandCall& call, RespWriter& reply) {
  const bool only_reads = (call.spec->flags & kWrite) == 0;
  if (reads_each_key_alone(*call.spec) && !lines_.contains(call.target.id) && reader_.try_read_at_once(call, reply)) {
    add_load_to_first_key_range(call);
    return true;
  }
  enqueue_for_session(
      {.command = OwnedCommand(call), .only_reads = only_reads, .watches = call.spec == &kWatchCommand});
  return false;
}

TransactionStepSender TransactionCoordinator::make_step_sender(KeyspaceId keyspace, Consistency level) const {
  return {router_, keyspace, node_.gate(keyspace), level};
}

// ---- groups ----

bool TransactionCoordinator::can_batch_across_connections(const Member& member) const {
  return !member.only_reads && can_share_transaction(member) &&
         !hub_.listeners.tracking.tracks(member.command.target().id);
}

void TransactionCoordinator::enqueue_for_session(Member member) {
  if (stopped_) return reply_and_start_next(member, kShuttingDown);
  const uint64_t session = member.command.target().id;
  std::vector<std::string_view> argv;
  add_load_to_first_key_range(member.command.call(argv));
  lines_[session].waiting.push_back(std::move(member));
  start_next_of_session(session);
}

// A transaction counts as one command of the range of its first key.
void TransactionCoordinator::add_load_to_first_key_range(const CommandCall& call) {
  if ((call.spec->flags & kUpkeep) != 0) return;
  std::string_view first;
  for_each_key(*call.spec, call.argv, [&](std::string_view key) { first = first.empty() ? key : first; });
  const std::optional<RangeId> range = make_step_sender(call.place.keyspace).range_of(first);
  if (!range) return;
  TransactionTally& counted = tallies_[*range];
  if (counted.count++ == 0) counted.key = first.substr(0, LoadSample::kPrefixBytes);
}

void TransactionCoordinator::start_next_of_session(uint64_t session) {
  const auto found = lines_.find(session);
  if (found == lines_.end() || found->second.running > 0) return;
  std::list<Member>& waiting = found->second.waiting;
  if (waiting.empty()) return void(lines_.erase(found));
  std::vector<Member> members;
  size_t bytes = 0;
  const auto follows = [&](const Member& next) {
    const Member& first = members.front();
    return members.size() < kGroupMax && bytes < kBytesInGroupMax && can_share_transaction(first) &&
           can_share_transaction(next) && next.command.place().keyspace == first.command.place().keyspace;
  };
  for (; !waiting.empty() && (members.empty() || follows(waiting.front())); waiting.pop_front()) {
    bytes += waiting.front().command.size();
    members.emplace_back(std::move(waiting.front())).began = loop_.now();
  }
  found->second.running = members.size();
  const auto is_plain_read = [](const Member& member) { return reads_each_key_alone(*member.command.spec()); };
  if (!std::ranges::all_of(members, is_plain_read)) return start_or_join_group(std::move(members));
  std::vector<OwnedCommand> commands;
  for (const Member& member : members) commands.push_back(member.command);
  reader_.read(std::move(commands), [this, members = std::move(members)](std::span<const std::string> replies) mutable {
    if (replies.empty()) return start_or_join_group(std::move(members));
    for (size_t i = 0; i < members.size(); ++i) reply_and_start_next(members[i], replies[i]);
  });
}

void TransactionCoordinator::start_or_join_group(std::vector<Member> members) {
  Member& member = members.front();
  const bool joins = members.size() == 1 && can_batch_across_connections(member);
  Group* leading = nullptr;
  if (joins && !claims_.empty()) {
    for_each_key(member.command, [&](std::string_view key) {
      const auto claim =
          leading != nullptr ? claims_.end() : claims_.find({member.command.place().keyspace, std::string(key)});
      if (claim != claims_.end()) leading = &groups_.at(claim->second);
    });
  }
  if (leading != nullptr) {
    member.held_up = loop_.now();
    // Claim the keys of a command with many of them, so that later commands on those keys join this group and do not
    // conflict with it.
    if (has_many_keys(member.command)) claim_keys_for_batching(*leading, member.command);
    const bool gathers = leading->attempts == 0 && leading->members.size() < kGroupMax;
    return (gathers ? leading->members : leading->followers).push_back(std::move(member));
  }
  start_attempt(add_group(std::move(members), joins).number);
}

TransactionCoordinator::Group& TransactionCoordinator::add_group(std::vector<Member> members, bool claims) {
  const uint64_t number = ++last_number_;
  Group& group = groups_[number] = {.number = number, .members = std::move(members), .began = loop_.now()};
  for (size_t i = 0; claims && i < group.members.size(); ++i) claim_keys_for_batching(group, group.members[i].command);
  return group;
}

void TransactionCoordinator::claim_keys_for_batching(Group& group, const OwnedCommand& command) {
  size_t left = kClaimsMax;
  for_each_key(command, [&](std::string_view key) {
    if (left == 0) return;
    --left;
    const auto [claim, fresh] = claims_.try_emplace({command.place().keyspace, std::string(key)}, group.number);
    if (fresh) group.claimed.push_back(claim->first);
  });
}

void TransactionCoordinator::start_transactions_queued_behind(Group& group) {
  for (const KeyName& key : std::exchange(group.claimed, {})) claims_.erase(key);
  std::vector<Member> followers = std::exchange(group.followers, {});
  if (followers.empty()) return;
  const auto rest = followers.begin() + static_cast<ptrdiff_t>(std::min(followers.size(), kGroupMax));
  Group& next = add_group({std::make_move_iterator(followers.begin()), std::make_move_iterator(rest)}, true);
  next.followers.assign(std::make_move_iterator(rest), std::make_move_iterator(followers.end()));
  // Other nodes probably want the same hot key, so the next group queues for its locks at once, at one round trip per
  // range. Commands with many keys overlap only by chance, and first try all their ranges in parallel.
  next.in_order = !has_many_keys(next.members.front().command);
  start_attempt_later(next, 0);
}

// ---- attempts ----

bool TransactionCoordinator::is_client_still_waiting(const Member& member) const {
  const ReplyTarget& target = member.command.target();
  // A client that has closed its sending side may have given up and may write the keys again. So its transaction stops
  // waiting for a leader or for locks, though it still waits for slow replies.
  const Forwarding& forwarding = router_.forwarding();
  const Instant waits_since = forwarding.last_leader_search() >= member.began ? member.began : member.held_up;
  const bool given_up =
      forwarding.closed(target.id) && waits_since != kNever && loop_.now() > waits_since + kClosedClientGrace;
  return router_.awaited(target) && (!member.is_wanted || member.is_wanted()) && !given_up;
}

void TransactionCoordinator::start_attempt_later(const Group& group, Duration delay) {
  Task task = [this, number = group.number] { start_attempt(number); };
  delay == 0 ? loop_.run_later(std::move(task)) : void(loop_.run_after(delay, std::move(task)));
}

void TransactionCoordinator::start_attempt(uint64_t number) {
  if (!groups_.contains(number)) return;
  Group& group = groups_.at(number);
  CAIRN_ASSERT_MSG(!group.attempt, "a group would have two attempts at once");
  ++group.attempts;
  const auto gone =
      std::ranges::stable_partition(group.members, [&](const Member& m) { return is_client_still_waiting(m); });
  std::vector<Member> unwanted(std::make_move_iterator(gone.begin()), std::make_move_iterator(gone.end()));
  group.members.erase(gone.begin(), gone.end());
  if (group.members.empty()) {
    start_transactions_queued_behind(group);
    groups_.erase(number);
  } else {
    std::vector<OwnedCommand> commands;
    for (const Member& member : group.members) commands.push_back(member.command);
    const KeyspaceId keyspace = commands.front().place().keyspace;
    const auto script = listing_scripts_.empty() ? std::nullopt : sole_script_identity(group.members);
    if (script && listing_scripts_.contains(*script))
      group.listings = std::max(group.listings, kRangesListedSinglyMax + 1);
    if (group.listings > kRangesListedSinglyMax) add_lock_key_per_range(group, keyspace);
    const TraceId trace = commands.front().target().trace;
    const TransactionStepSender sender =
        make_step_sender(keyspace, commands.front().target().consistency).with_trace_id(trace);
    if (trace != 0) loop_.traces().add(trace, {}, {.kind = TraceStepKind::kTransactionBegun, .first = group.attempts});
    const auto all_wanted = [this, number] {
      return std::ranges::all_of(groups_.at(number).members,
                                 [&](const Member& m) { return is_client_still_waiting(m); });
    };
    const auto attempt = group.attempt = std::make_shared<TransactionAttempt>(
        loop_, intent_resolver_, sender, make_attempt_plan(group),
        std::make_shared<TransactionEvaluator>(std::move(commands), evaluator_settings_for(keyspace)),
        TransactionAttempt::Owner{all_wanted, [this, number](End how) { reply_or_retry_after_attempt(number, how); }});
    attempt->start(std::exchange(group.further_keys, {}));
  }
  for (Member& member : unwanted) reply_and_start_next(member, error_reply(kClientClosed));
}

void TransactionCoordinator::add_lock_key_per_range(Group& group, KeyspaceId keyspace) const {
  for (const sharding::RangeMap::Span& span : ranges_.map().spans(keyspace)) {
    const std::string start = is_ordered(keyspace) ? span.start_key : sharding::slot_bound(keyspace, span.first_slot);
    group.further_keys.insert(routing_key_for_position(keyspace, start));
  }
}

TransactionAttempt::Plan TransactionCoordinator::make_attempt_plan(Group& group) {
  TransactionAttempt::Plan plan{.id = {}, .without_text = true, .is_group = group.members.size() > 1};
  for (const uint64_t part :
       {uint64_t{node_.identity.node.value}, uint64_t{node_.identity.incarnation.value}, ++last_number_})
    put_varint(plan.id, part);
  bool writes = group.writes;
  for (const Member& member : group.members) {
    const CommandSpec& spec = *member.command.spec();
    writes = writes || !member.only_reads;
    plan.watches = plan.watches || member.watches;
    plan.without_text = plan.without_text && ignores_string_values(spec);
    plan.takes_room = plan.takes_room || (spec.flags & (kDenyOom | kRunsScripts)) == kDenyOom;
    plan.runs_scripts = plan.runs_scripts || (spec.flags & kRunsScripts) != 0;
  }
  if (plan.runs_scripts && !plan.is_group && !group.killed) group.killed = std::make_shared<bool>(false);
  plan.killed = group.killed;
  // A time that is far ahead has come from a wrong clock, and is not passed on.
  if (script_time_us_ / 1000 <= loop_.wall_ms() + RangeClock::kFarAheadMs) plan.script_time_us = script_time_us_;
  const bool whole = group.collisions >= kCollisionsMax || group.listings > 0;
  plan.mode = whole ? LockMode::kWholeRange : writes ? LockMode::kExclusive : LockMode::kShared;
  plan.in_order = group.in_order || whole;
  const OwnedCommand& command = group.members.front().command;
  if (command.target().id != group.members.back().command.target().id) return plan;
  plan.writer = command.target().id;
  // A tracking client must get its invalidations together with the reply.
  plan.awaits_all = hub_.listeners.tracking.tracks(plan.writer);
  std::vector<std::string_view> argv;
  for (Decoder in(watch_marks_of(command, argv)); !in.at_end();) {
    const std::string_view key = in.bytes();
    plan.marks.emplace(key, in.bytes());
  }
  return plan;
}

TransactionEvaluator::Facts TransactionCoordinator::evaluator_settings_for(KeyspaceId keyspace) const {
  const KeyspaceRecord& record = node_.directory.keyspace(keyspace);
  TransactionEvaluator::Facts facts{
      {},
      audience_,
      node_.level(),
      {record.retention_ms, leased_import(keyspace, hub_), hub_.size_limits->cache_state_of(keyspace)},
      node_.options.replica,
      loop_.random() | 1};
  facts.keyspace.keyspace_id = keyspace;
  facts.keyspace.number = record.number;
  facts.keyspace.feed = node_.directory.feed(keyspace);
  facts.indexes = node_.directory.indexes(keyspace).catalog;
  // This gives a script a proper error for a key that a prefix rule assigns to another keyspace. The leaders refuse
  // such a key in any case.
  for (const KeyspaceChoices::Rule& rule : hub_.keyspaces.rules) {
    if (rule.from == keyspace) facts.keyspace.fenced.push_back(rule.prefix);
  }
  return facts;
}

void TransactionCoordinator::reply_or_retry_after_attempt(uint64_t number, End outcome) {
  const std::shared_ptr<TransactionAttempt> attempt = groups_.at(number).attempt;
  // Repeat a WATCH that has deleted an expired key, or its own deletion would count as a change.
  if (outcome == End::kDone && attempt->wrote() && groups_.at(number).members.front().command.spec() == &kWatchCommand)
    outcome = End::kAgain;
  const bool again =
      outcome == End::kAgain || outcome == End::kCollision || outcome == End::kLists || outcome == End::kWrites;
  if (again && loop_.now() < groups_.at(number).began + kAttemptsFor)
    return schedule_retry(groups_.at(number), outcome);
  Group group = std::move(groups_.extract(number).mapped());
  start_transactions_queued_behind(group);
  if (outcome == End::kApart) return requeue_to_run_individually(std::move(group.members));
  TransactionMetrics& metrics = counters_.transactions;
  if (outcome == End::kDone) {
    CAIRN_ASSERT(attempt->evaluator().replies().size() == group.members.size());
    (attempt->wrote() ? metrics.committed : metrics.read).add_owned(group.members.size());
    if (attempt->wrote()) metrics.groups.add_owned();
    counters_.replica.lookups.add(attempt->evaluator().lookups());
    for (const std::string& calls : attempt->evaluator().script_calls()) {
      hub_.script_has_run(calls);
    }
    remember_script_time_and_listings(group, *attempt);
  }
  for (size_t i = 0; i < group.members.size(); ++i) {
    Member& member = group.members[i];
    if (outcome == End::kDone) {
      metrics.duration.record_owned(loop_.now() - member.began);
      reply_and_start_next(member, attempt->evaluator().replies()[i], &attempt->evaluator().rows());
    } else {
      metrics.failed.add_owned();
      reply_and_start_next(member, again ? kNeverLocked : attempt->error());
    }
  }
}

void TransactionCoordinator::remember_script_time_and_listings(const Group& group, TransactionAttempt& attempt) {
  if (const uint64_t time_us = attempt.evaluator().last_script_time_us(); time_us != 0) {
    const bool far_ahead = script_time_us_ / 1000 > time_us / 1000 + RangeClock::kFarAheadMs;
    script_time_us_ = far_ahead ? time_us : std::max(script_time_us_, time_us);
  }
  const std::optional<uint64_t> script = group.listings > 0 ? sole_script_identity(group.members) : std::nullopt;
  if (!script) return;
  if (listing_scripts_.size() == kListingScriptsMax) listing_scripts_.clear();
  listing_scripts_.erase(*script);
  if (attempt.scanned_range_count() > kRangesListedSinglyMax) listing_scripts_.insert(*script);
}

void TransactionCoordinator::schedule_retry(Group& group, End outcome) {
  counters_.transactions.retries.add_owned();
  group.further_keys = group.attempt->take_further_keys();
  group.attempt.reset();
  for (Member& member : group.members) member.held_up = std::min(member.held_up, loop_.now());
  group.writes = group.writes || outcome == End::kWrites;
  group.collisions += outcome == End::kCollision ? 1 : 0;
  // An attempt that has locked all ranges can lack one only if the ranges have changed.
  if (outcome == End::kLists && group.listings++ > kRangesListedSinglyMax) outcome = End::kAgain;
  // After the first conflict, the group queues for its locks. Further failures come from ranges that are draining or
  // have just changed, so it backs off.
  const bool waited = std::exchange(group.in_order, true) && group.attempts > 1 && outcome == End::kAgain;
  start_attempt_later(group, waited ? std::min(group.attempts * kMillisecond, kPauseMax) : 0);
}

void TransactionCoordinator::requeue_to_run_individually(std::vector<Member> members) {
  for (Member& member : std::views::reverse(members)) {
    const uint64_t session = member.command.target().id;
    Line& line = lines_.at(session);
    CAIRN_ASSERT(line.running > 0);
    member.alone = true;
    line.waiting.push_front(std::move(member));
    if (--line.running == 0) loop_.run_later([this, session] { start_next_of_session(session); });
  }
}

void TransactionCoordinator::reply_and_start_next(Member& member, std::string_view reply, TransactionReadCache* rows) {
  const uint64_t session = member.command.target().id;
  if (const auto line = lines_.find(session); line != lines_.end() && --line->second.running == 0)
    line->second.waiting.empty() ? void(lines_.erase(line))
                                 : loop_.run_later([this, session] { start_next_of_session(session); });
  member.done ? member.done(reply, rows) : router_.deliver(member.command.target(), reply);
}

void TransactionCoordinator::tick() {
  intent_resolver_.resolve_overdue_transactions();
  std::vector<std::shared_ptr<TransactionAttempt>> attempts;
  for (auto& [number, group] : groups_) {
    if (loop_.now() >= group.began + kFollowsFor) start_transactions_queued_behind(group);
    if (group.attempt) attempts.push_back(group.attempt);
  }
  for (const auto& attempt : attempts) attempt->renew_locks_and_check_timeouts();
}

void TransactionCoordinator::fail_all_for_shutdown() {
  stopped_ = true;
  claims_.clear();
  auto lines = std::exchange(lines_, {});
  auto groups = std::exchange(groups_, {});
  for (auto& [number, group] : groups) {
    if (group.attempt) group.attempt->cancel_for_shutdown();
  }
  for (auto& [number, group] : groups) {
    const bool unknown = group.attempt && group.attempt->wrote();
    for (Member& member : group.members) reply_and_start_next(member, unknown ? kStopsUndecided : kShuttingDown);
    for (Member& member : group.followers) reply_and_start_next(member, kShuttingDown);
  }
  for (auto& [session, line] : lines) {
    for (Member& member : line.waiting) reply_and_start_next(member, kShuttingDown);
  }
}

}  // namespace cairn::server
