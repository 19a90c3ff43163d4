#include "server/coordination/shared/system_row_store.h"

#include <algorithm>
#include <tuple>

#include "base/assert.h"
#include "base/checksum.h"
#include "server/call/outcome.h"
#include "server/cluster/planner/keyspace_grants.h"
#include "server/cluster/state/data_plane_metrics.h"
#include "server/cluster/state/key_move.h"
#include "server/cluster/state/node_state.h"
#include "server/commands/events.h"
#include "server/commands/import.h"
#include "server/commands/rows/feed.h"
#include "server/ranges/ranges.h"
#include "server/replica/replica.h"
#include "server/resp/messages.h"
#include "server/session/hub.h"
#include "server/session/session.h"

namespace cairn::server {
namespace {
constexpr Duration kSharedLease = kSecond;
// After this time the lease has expired on every node, even with clock drift.
constexpr Duration kSharedLeaseOver = kSharedLease + kSharedLease / 10;
constexpr Duration kAppliedLook = kMillisecond;
constexpr Duration kFillPause = 50 * kMillisecond;
constexpr Duration kRequestRetryPause = 5 * kMillisecond;
constexpr int kConflictsMax = 100;
constexpr std::string_view kSystemUnreachable =
    "-CLUSTERDOWN the leader of the system range cannot be asked; the command was not applied\r\n";

// Between distant nodes, a change can lose against those of other clients for seconds, although nothing is wrong with
// the cluster. So a lost try does not count as a wait for other nodes if the distance explains its time. A try takes
// up to five round trips.
bool is_explained_by_distance(const NodeState& node, Duration lost_try) {
  constexpr uint64_t kRoundTripsMax = 6;
  return std::ranges::any_of(node.liveness,
                             [&](const auto& peer) { return lost_try <= kRoundTripsMax * peer.second.distance; });
}

bool is_minority(Consistency level, size_t replicas) {
  if (level == Consistency::kTwo || level == Consistency::kThree)
    return (level == Consistency::kTwo ? 2U : 3U) <= replicas / 2;
  return level == Consistency::kOne && replicas > 1;
}

// The source of a move refuses its keys shortly before they have a new keyspace, so listings must wait then.
PrefixFences make_known_fences(const Directory& directory) {
  PrefixFences fences = fenced_prefixes_by_keyspace(directory);
  if (const std::optional<KeyMove>& move = directory.key_moves().running; move && !move->has_switched()) {
    std::erase_if(fences[move->source],
                  [&](const std::string& prefix) { return std::ranges::contains(move->prefixes, prefix); });
  }
  return fences;
}

bool has_same_routes(const KeyspaceChoices& one, const KeyspaceChoices& other) {
  const auto route = [](const KeyspaceChoices::Rule& rule) { return std::tie(rule.prefix, rule.from, rule.to); };
  return one.switches == other.switches && one.former_prefixes == other.former_prefixes &&
         std::ranges::equal(one.rules, other.rules, {}, route, route);
}
}  // namespace

std::string_view SystemRowStore::value(Name name) const {
  return node_.directory.shared(static_cast<char>(name)).bytes;
}

const FunctionLibraries& SystemRowStore::libraries() {
  const Directory::Shared& row = node_.directory.shared(static_cast<char>(Name::kLibraries));
  if (std::exchange(libraries_hash_, row.hash) != row.hash) libraries_ = FunctionLibraries::decode(row.bytes);
  return libraries_;
}

void SystemRowStore::reload_settings_from_directory() {
  pub_sub_.shared_audience()->set_events(parse_event_classes(value(Name::kEventClasses)).value_or(0));
  KeyspaceChoices choices;
  choices.imports = node_.directory.imports();
  std::erase_if(choices.imports, [this](const auto& one) { return node_.directory.deleted(one.first); });
  const KeyMoves& moves = node_.directory.key_moves();
  choices.holds_moving_keys = hub_.keyspaces.holds_moving_keys;
  choices.switches = moves.switches;
  choices.successors = moves.successors;
  if (const std::optional<KeyMove>& move = moves.running; move && move->stage < KeyMove::Stage::kCleaning)
    choices.moving = {move->serial, move->source, move->target, move->prefixes};
  for (const auto& [id, record] : node_.directory.keyspaces()) {
    if (record.number != 0 && !moves.is_unfinished(id)) choices.by_number[record.number] = id;
    if (Feed::decode(node_.directory.feed(id)).is_on()) choices.with_feed.push_back(id);
    for (const PrefixRule& rule : record.rules) {
      if (rule.active()) choices.rules.push_back({rule.prefix, rule.from, id, rule.is_confirmed});
      if (rule.state == PrefixRule::State::kFenced)
        choices.pending_rules.push_back({rule.prefix, rule.from, id, rule.is_confirmed});
    }
    for (const std::string& prefix : record.former_prefixes) choices.former_prefixes.emplace_back(id, prefix);
  }
  for (const auto& [id, known] : node_.directory.all_indexes()) {
    // Use the record, because the catalog omits failed indexes.
    for (const IndexRecord::Index& index : known.record.indexes) {
      choices.index_prefixes[{id, index.definition.name}] = index.definition.prefixes;
      for (const std::string& alias : index.aliases) choices.index_prefixes[{id, alias}] = index.definition.prefixes;
    }
    for (const search::Definition& index : known.catalog->indexes) {
      if (index.scope != search::Scope::kGlobal) continue;
      KeyspaceChoices::Published& published = choices.published.emplace_back(id, index.prefixes);
      for (const search::Field& field : index.fields) {
        const bool has_terms = field.type != search::FieldType::kGeo && field.type != search::FieldType::kVector;
        if (!field.no_index && has_terms) published.fields.push_back(index.on_json ? "$" : field.name);
        published.unique = published.unique || field.unique;
      }
    }
  }
  std::ranges::sort(choices.rules, {}, &KeyspaceChoices::Rule::prefix);
  // A snapshot empties the directory for a moment.
  if (!node_.directory_loaded || !node_.directory.cluster()) return;
  const auto is_deleted = [this](KeyspaceId keyspace) { return node_.directory.deleted(keyspace); };
  counters_.keyspaces.forget_if(is_deleted);
  hub_.keyspace_times.forget_if(is_deleted);
  if (node_.level() >= kDatabaseZeroLevel) {
    DatabaseZero database = choices.make_database_zero([](KeyspaceId id) { return consensus::is_convergent(id); });
    database.has_other_databases = node_.directory.whole();
    choices.database_zero = std::make_shared<DatabaseZero>(std::move(database));
  }
  choices.known_fences = std::make_shared<PrefixFences>(make_known_fences(node_.directory));
  pub_sub_.shared_audience()->set_database_zero(choices.database_zero);
  // A command that is on its way to the old keyspace of its key will be refused there, and then sent to the new one.
  // The next command on that key would go there directly, and overtake it.
  if (!has_same_routes(hub_.keyspaces, choices)) {
    for (const auto& [id, session] : hub_.sessions()) session->await_replies();
  }
  if (!std::exchange(hub_.keyspaces, std::move(choices)).known) loop_.run_later([this] { hub_.resume_postponed(); });
  import_watch_.on_settings_reloaded();
  for (const std::function<void()>& follow : followers_) follow();
}

void SystemRowStore::await_system_index_applied(LogIndex index, std::function<void(bool)> done, Duration waited) {
  const Replica* system = ranges_.find(kSystemRange);
  const bool applied = index.value == 0 || (system != nullptr && node_.directory_loaded && system->applied() >= index);
  if (applied) reload_settings_from_directory();
  if (applied || waited >= kSharedLease) return done(applied);
  loop_.run_after(kAppliedLook, [this, index, done = std::move(done), waited]() mutable {
    await_system_index_applied(index, std::move(done), waited + kAppliedLook);
  });
}

void SystemRowStore::catch_up_with_system_leader(std::function<void(LogIndex)> done) {
  range_router_.send_command_to_leader(
      kReadIndexCommand, kSystemRange, [this, done = std::move(done)](std::string_view reply) {
        const auto read = decode_bulk<ReadIndex>(reply);
        if (!read) return done({});
        await_system_index_applied(read->index,
                                   [done, index = read->index](bool applied) { done(applied ? index : LogIndex{}); });
      });
}

// A lease that was requested before a jump of the clock may have ended during a pause of this machine.
Instant SystemRowStore::lease_end() const {
  return lease_end_ >= loop_.leases_void_until(kSharedLease) ? lease_end_ : 0;
}

// Renews the lease when half of it has passed, so a busy node never waits for it.
ClusterWideValues::Currency SystemRowStore::check_freshness_and_renew_lease() {
  const Instant now = loop_.now(), end = lease_end();
  if (failed_) return now < end ? Currency::kCurrent : Currency::kUnknown;
  // Renew in a separate task. On the leader of the system range the answer may be immediate, and would change values
  // that the caller is using.
  if (now + kSharedLease / 2 >= end && !std::exchange(asking_, true)) loop_.run_later([this] { renew_lease(); });
  return now < end ? Currency::kCurrent : Currency::kAsking;
}

void SystemRowStore::renew_lease() {
  catch_up_with_system_leader([this, asked_at = loop_.now()](LogIndex index) {
    if (index.value != 0) lease_end_ = asked_at + kSharedLease;
    loop_.run_later([this, index] {
      asking_ = false;
      failed_ = index.value == 0;
      hub_.resume_postponed();
      failed_ = false;
    });
  });
}

void SystemRowStore::refresh_keyspaces(ReplyDone done) {
  learners_.push_back(std::move(done));
  if (!std::exchange(learning_, true)) loop_.run_later([this] { catch_up_for_waiters(); });
}

void SystemRowStore::catch_up_for_waiters() {
  CAIRN_ASSERT_MSG(learning_ && !learners_.empty(), "one catch-up at a time serves the callers that wait");
  catch_up_with_system_leader([this, learners = std::exchange(learners_, {})](LogIndex index) {
    loop_.run_later([this, learners, index] {
      for (const ReplyDone& done : learners) done(index.value != 0 ? "+OK\r\n" : kSystemUnreachable);
      learning_ = !learners_.empty();
      if (learning_) catch_up_for_waiters();
    });
  });
}

void SystemRowStore::create_keyspace_for_database(uint32_t number, ReplyDone done) {
  std::vector<ReplyDone>& fillers = fillers_[number];
  fillers.push_back(std::move(done));
  if (fillers.size() == 1) create_keyspace_with_retries(number, loop_.now() + node_.options.wait_for_leader);
}

// The request is idempotent, so it is retried even if its outcome is unknown.
void SystemRowStore::create_keyspace_with_retries(uint32_t number, Instant deadline) {
  submit_to_system_leader(
      {.kind = Request::Kind::kCreateKeyspaceForNumber, .serial = number},
      [this, number, deadline](std::string_view reply) {
        std::string answer = "+OK\r\n";
        if (!hub_.keyspaces.by_number.contains(number)) {
          const bool refused = reply.starts_with(kCannotBe), full = node_.directory.keyspaces().size() > kKeyspacesMax;
          if (!(refused && full) && loop_.now() < deadline)
            return void(loop_.run_after(kFillPause,
                                        [this, number, deadline] { create_keyspace_with_retries(number, deadline); }));
          answer = !refused ? std::string(kSystemUnreachable)
                            : "-ERR database " + std::to_string(number) +
                                  " cannot get a keyspace: " + std::string(reply.substr(kCannotBe.size()));
        }
        loop_.run_later([this, number, answer] {
          const auto fillers = fillers_.extract(number);
          for (const ReplyDone& done : fillers.mapped()) done(answer);
        });
      });
}

SystemRowStore::WaitStart SystemRowStore::count_wait_until(ReplyDone& done) {
  while (!waits_.empty() && waits_.front().expired()) waits_.pop_front();
  WaitStart began = std::make_shared<Instant>(loop_.now());
  waits_.push_back(began);
  done = [began, done = std::move(done)](std::string_view reply) {
    *began = kNever;
    done(reply);
  };
  return began;
}

Duration SystemRowStore::longest_wait() const {
  const Instant now = loop_.now();
  Instant oldest = now;
  for (const std::weak_ptr<Instant>& wait : waits_) {
    if (const auto began = wait.lock()) oldest = std::min(oldest, *began);
  }
  return now - oldest;
}

void SystemRowStore::change(Name name, Change change, ReplyDone done) {
  WaitStart began = count_wait_until(done);
  change_value_retrying_conflicts(name, std::move(change), std::move(done), std::move(began), 0);
}

void SystemRowStore::change_value_retrying_conflicts(Name name, Change change, ReplyDone done, WaitStart began,
                                                     int conflicts) {
  const Instant tried_at = loop_.now();
  catch_up_with_system_leader([=, this](LogIndex index) {
    if (index.value == 0) return done(kSystemUnreachable);
    const std::string_view present = value(name);
    const Result<std::string> next = change(present);
    if (!next) return done(error_reply(next.error().message));
    if (*next == present) return await_visible_on_all_nodes(done);
    const std::string key(1, static_cast<char>(name)), expected = std::to_string(hash64(present));
    const std::string_view argv[] = {kSwapRowCommand.name, key, expected, *next};
    range_router_.ask({&kSwapRowCommand, argv, {}, 2, {}}, kSystemRange, [=, this](std::string_view reply) {
      if (reply.starts_with('-')) return done(reply);
      if (reply.starts_with('+')) return await_visible_on_all_nodes(done);
      if (conflicts == kConflictsMax)
        return done("-BUSY too many clients change this at once; nothing was changed\r\n");
      if (const Duration took = loop_.now() - tried_at; is_explained_by_distance(node_, took)) *began += took;
      loop_.run_later([=, this] { change_value_retrying_conflicts(name, change, done, began, conflicts + 1); });
    });
  });
}

void SystemRowStore::submit_to_system_leader(const Request& request, ReplyDone done) {
  count_wait_until(done);
  const auto answered = [this, everywhere = request.of_keyspace() || request.names_index(),
                         done = std::move(done)](std::string_view reply) {
    if (reply.starts_with('-')) return done(reply);
    if (everywhere)
      return await_visible_on_all_nodes([done, granted = std::string(reply)](std::string_view) { done(granted); });
    catch_up_with_system_leader([done, granted = std::string(reply)](LogIndex) { done(granted); });
  };
  send_request_until_taken(request.encode(), loop_.now() + node_.options.wait_for_leader, answered);
}

void SystemRowStore::note_write_level(const CommandCall& call, RangeId range) {
  const sharding::RangeDescriptor* row = node_.directory.find_range(range);
  // If the range is not known yet, the write waits for it. It then counts as one to the most replicas.
  const size_t replicas = row != nullptr ? row->members.size() : SIZE_MAX;
  if (is_minority(call.target.consistency, replicas) && noted_minority_writes_.insert(call.place.keyspace).second)
    record_minority_writes(call.place.keyspace);
}

// The write does not wait for this, because such levels are meant to work while the system range is unreachable. So the
// node keeps trying.
void SystemRowStore::record_minority_writes(KeyspaceId keyspace) {
  const std::optional<ClusterRecord>& cluster = node_.directory.cluster();
  if ((cluster && cluster->minority_writes.contains(keyspace)) || range_router_.is_keyspace_deleted(keyspace)) return;
  const auto check_later = [this, keyspace](std::string_view /*reply*/) {
    loop_.run_after(kSecond, [this, keyspace] { record_minority_writes(keyspace); });
  };
  submit_to_system_leader({.kind = Request::Kind::kNoteMinorityWrites, .slot = keyspace.value}, check_later);
}

// A leader that hands the system range over rejects the requests in its queue. They have had no effect, so they wait
// for the next leader like any command.
void SystemRowStore::send_request_until_taken(const std::string& request, Instant deadline, const ReplyDone& done) {
  const auto answered = [=, this](std::string_view reply) {
    if (outcome_of(reply) != Outcome::kNotApplied || reply == kShuttingDown || loop_.now() >= deadline)
      return done(reply);
    loop_.run_after(kRequestRetryPause, [=, this] { send_request_until_taken(request, deadline, done); });
  };
  range_router_.send_command_to_leader(kRequestCommand, kSystemRange, answered, request);
}

// After a committed change, calls `done` once no node can still use the old values.
void SystemRowStore::await_visible_on_all_nodes(ReplyDone done) {
  collect_confirmations([done = std::move(done)](const std::vector<NodeId>& /*confirmed*/) { done("+OK\r\n"); });
}

void SystemRowStore::collect_confirmations(std::function<void(std::vector<NodeId>)> done) {
  catch_up_with_system_leader([this, done = std::move(done)](LogIndex index) {
    if (index.value == 0) return void(loop_.run_after(kSharedLeaseOver, [done] { done({}); }));
    pub_sub_.await_applied_on_peers(index, kSharedLeaseOver,
                                    [done](PeerAnswers answers) { done(std::move(answers.nodes)); });
  });
}

}  // namespace cairn::server
