// Commands on all keys, which many ranges answer together, and requests to the system range.
#include <algorithm>
#include <array>
#include <memory>
#include <set>

#include "base/plant.h"
#include "server/call/outcome.h"
#include "server/cluster/state/key_move.h"
#include "server/cluster/state/node_state.h"
#include "server/commands/databases.h"
#include "server/commands/fence.h"
#include "server/commands/generic/scan.h"
#include "server/commands/import.h"
#include "server/commands/keyspaces/known_fences.h"
#include "server/commands/rows/feed.h"
#include "server/commands/scripting/keyless_commands.h"
#include "server/commands/scripting/script_call.h"
#include "server/commands/series/search/search_commands.h"
#include "server/coordination/clients/command_router.h"
#include "server/coordination/clients/empty_database.h"
#include "server/coordination/clients/keyspace_walk.h"
#include "server/coordination/clients/ordered_walk.h"
#include "server/coordination/shared/leased_import.h"
#include "server/coordination/shared/system_row_store.h"
#include "server/coordination/transactions/transaction_coordinator.h"
#include "server/ranges/ranges.h"
#include "server/replica/replica.h"
#include "server/resp/messages.h"
#include "server/routing/range_broadcast.h"
#include "server/session/connection/reply_slots.h"
#include "server/session/session.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {
RangeWalk::Moves key_moves_of(const KeyMoves& moves, KeyspaceId keyspace) {
  const auto is_successor = [keyspace](const auto& entry) { return entry.second == keyspace; };
  return {.was_converted = std::ranges::any_of(moves.successors, is_successor),
          .has_old_rows = moves.is_receiving(keyspace) || (moves.is_source(keyspace) && moves.running->has_switched() &&
                                                           !moves.running->is_conversion())};
}

bool is_loading(const SessionHub& hub, KeyspaceId keyspace) {
  const auto followed = hub.keyspaces.imports.find(keyspace);
  return followed != hub.keyspaces.imports.end() && !read_fence_error(import_number(followed->second)).empty();
}

// The flush that undoes a load of an empty keyspace leaves the indexes that were there before. No client writes
// meanwhile, so they are empty afterwards.
bool flush_keeps_indexes(const SessionHub& hub, KeyspaceId keyspace) {
  const auto followed = hub.keyspaces.imports.find(keyspace);
  return followed != hub.keyspaces.imports.end() && followed->second.contains(kUndoIdPrefix);
}

// Asks a range for the number of its keys, or of those in the database of the call.
RangeBroadcast::Part key_count_request(const sharding::RangeMap::Span& span, bool of_one_database,
                                       const std::string& known_fences) {
  RangeBroadcast::Part part{of_one_database ? &kCountDatabaseCommand : &kCountKeysCommand};
  if (span.generation > 1) part = {&kCountGenerationCommand, {std::to_string(span.generation)}};
  if (!known_fences.empty()) part.arguments.push_back(known_fences);
  return part;
}

using KeyCountDone = std::function<void(uint64_t)>;

// `done` gets `found` plus the number of these keys that hold a stream.
void count_keys_holding_streams(RangeRouter& router, KeyspaceId keyspace, std::set<std::string> keys, uint64_t found,
                                const KeyCountDone& done) {
  if (keys.empty()) return done(found);
  const std::string key = std::move(keys.extract(keys.begin()).value());
  const std::array<std::string_view, 2> argv{"TYPE", key};
  router.ask({find_command("TYPE"), argv, {keyspace, sharding::key_slot(key)}, 2, {}},
             [=, &router](std::string_view type) {
               count_keys_holding_streams(router, keyspace, keys, found + (type == "+stream\r\n" ? 1 : 0), done);
             });
}

// Takes the keys out of a reply of KEYS for which `is_wanted` does not hold.
std::string filter_listed_keys(std::string_view reply, const std::function<bool(std::string_view)>& is_wanted) {
  if (!reply.starts_with('*')) return std::string(reply);
  std::string keys, head;
  size_t count = 0;
  for (uint64_t left = take_head(reply).children; left > 0; --left) {
    const std::string_view key = take_head(reply).text;
    if (!is_wanted(key)) continue;
    RespWriter(keys, 2).bulk(key);
    ++count;
  }
  RespWriter(head, 2).array(count);
  keys.insert(0, head);
  return keys;
}

// Returns the reply of RANDOMKEY, given that of KEYS.
std::string first_listed_key(std::string_view listed, int proto) {
  if (!listed.starts_with('*')) return std::string(listed);
  std::string bytes;
  RespWriter reply(bytes, proto);
  take_head(listed).children == 0 ? reply.null() : reply.bulk(take_head(listed).text);
  return bytes;
}

// RANDOMKEY asks one range after another, so it can miss a key that is being renamed. If it finds none, an atomic KEYS
// has the last word, which costs little in such a database. `try_keys` returns false if it cannot run that.
ReplyDone confirm_null_with_keys(const CommandCall& bare, ReplyDone deliver,
                                 std::function<bool(const CommandCall& keys, ReplyDone done)> try_keys) {
  return [bare, deliver = std::move(deliver), try_keys = std::move(try_keys)](std::string_view reply) {
    static constexpr std::array<std::string_view, 2> kAllKeys{"KEYS", "*"};
    const CommandCall keys{find_command(kAllKeys[0]), kAllKeys, bare.place, bare.proto, bare.target};
    const auto convert = [bare, deliver](std::string_view listed) { deliver(first_listed_key(listed, bare.proto)); };
    if (reply != reply_for_empty_database(*bare.spec, bare.proto) || !try_keys(keys, convert)) deliver(reply);
  };
}

bool has_merge_under_way(const Directory& directory, KeyspaceId keyspace) {
  return std::ranges::any_of(directory.with_orders(), [&](RangeId id) {
    const sharding::RangeDescriptor& row = *directory.find_range(id);
    return row.keyspace_id == keyspace && row.order.merges();
  });
}

// An old directory would let a flush miss a new index, or empty a keyspace that has given up its number. An eventually
// consistent keyspace has no indexes, and must be flushable without a majority unless the status asks to renumber it.
bool needs_current_directory(const Directory& directory, const CommandCall& flush) {
  const KeyspaceId keyspace = flush.place.keyspace;
  if (flush.spec->form == CommandForm::kAllKeyspaces || !consensus::is_convergent(keyspace)) return true;
  return directory.keyspace(keyspace).number < kDatabases && !directory.keyspace(keyspace).rules.empty();
}

void tell_peers_of_cluster_scans(SessionHub& hub, uint32_t level, Instant now) {
  if (level < kWholeScansLevel) return;
  for (const Notice& notice : hub.scan_share.take_due_notices(now)) hub.peers->queue_notice({}, notice);
}

// `is_share`: a cluster client asks, which adds up the answers of all nodes.
ScanShare::Slots slots_of_listing(const CommandSpec& spec, bool is_share, SessionHub& hub, uint32_t level,
                                  Instant now) {
  if (!is_share) return {{0, sharding::kSlots - 1}};
  ScanShare::Slots slots =
      spec.form == CommandForm::kScan ? hub.scan_share.slots_for_page(now) : hub.scan_share.advertised();
  tell_peers_of_cluster_scans(hub, level, now);
  return slots;
}
}  // namespace

void CommandRouter::execute_everywhere(const CommandSpec& spec, Argv argv, KeyPlace place, ReplySlot where, int proto) {
  CommandCall call{&spec, argv, place, static_cast<uint8_t>(proto), target_of(where)};
  std::string bytes;
  RespWriter reply(bytes, proto);
  const Admission admission = admit_queue_or_refuse(call, Way::kAllRanges, reply);
  if (admission == Admission::kQueued) return;
  if (admission == Admission::kGoesOn) {
    if (!is_placeholder_keyspace(place.keyspace) || is_series_search(spec) || (spec.flags & kOfIndexes) != 0)
      return dispatch_all_ranges_command(call, kNever);
    bytes = reply_for_empty_database(spec, proto);
  }
  loop_.run_later([this, target = call.target, bytes = std::move(bytes)] { range_router_.deliver(target, bytes); });
}

// The fast path of SCAN: this node leads the cursor's range, and the next page is in memory.
bool CommandRouter::scan_at_once(Argv argv, KeyPlace place, uint64_t session, RespWriter& reply) {
  if (!range_router_.has_complete_range_map(place.keyspace) || range_router_.forwarding().unrouted(session))
    return false;
  if (const DatabaseZero& database = *hub_.keyspaces.database_zero;
      !database.routes.empty() && is_default(place.keyspace) && place.database == 0 &&
      !database.stays_in_default(pattern_of_listing(*find_command("SCAN"), argv)))
    return false;
  uint64_t cursor = 0;
  (void)parse_scan_cursor(argv[1], cursor);
  place.slot = slot_of_cursor(position_of_cursor(place.keyspace, level(), cursor));
  Replica* replica = ranges_.at(place);
  const CommandCall call{&kScanAtOnceCommand, argv, place, static_cast<uint8_t>(reply.proto()), target_of({session})};
  if (replica == nullptr || !replica->leads() || replica->convergent() || covers_only_own_slots(call) ||
      is_load(replica->retention().import))
    return false;
  if (const std::vector<std::string>& fenced = replica->shape().fenced;
      !fenced.empty() &&
      !knows_all_fences(database_.known_fences_word(place.keyspace, DatabaseCommands::Lister::kDatabase), fenced))
    return false;
  return replica->read_at_once(call, reply);
}

bool CommandRouter::covers_only_own_slots(const CommandCall& call) const {
  if (whole() || !is_default(call.place.keyspace) || (call.spec->flags & kWrite) != 0 ||
      call.spec->form == CommandForm::kClusterScan)
    return false;
  const Session* session = call.target.kind == ReplyTarget::Kind::kSession ? hub_.find(call.target.id) : nullptr;
  return session != nullptr && session->of_cluster_client();
}

void CommandRouter::run_key_scan(const CommandCall& call, ReplyDone done) {
  // A restore, and the check of a prefix rule that it makes, look for keys while clients get LOADING.
  const Session* session = call.target.kind == ReplyTarget::Kind::kSession ? hub_.find(call.target.id) : nullptr;
  const bool is_own = call.target.kind == ReplyTarget::Kind::kCallback ||
                      (session != nullptr && session->client().of_node && session->client().import != 0);
  using Lister = DatabaseCommands::Lister;
  const Lister of_node = is_own && is_loading(hub_, call.place.keyspace) ? Lister::kNodeDuringLoad : Lister::kNode;
  const RangeWalk::Ask ask = database_.page_asker(call.target, is_own ? of_node : Lister::kKeyspace);
  const RangeWalk::Moves moves = key_moves_of(node_.directory.key_moves(), call.place.keyspace);
  if (is_ordered(call.place.keyspace) || call.spec->form == CommandForm::kKeyInterval) {
    const auto walk = std::make_shared<OrderedWalk>(loop_, ask, call, std::move(done), node_.memory.get());
    walk->set_moves(moves);
    return walk->start(call.argv, ranges_.map());
  }
  const auto walk = std::make_shared<KeyspaceWalk>(loop_, ask, call, std::move(done), node_.memory.get());
  walk->set_moves(moves);
  walk->start(call.argv, slots_of_listing(*call.spec, covers_only_own_slots(call), hub_, level(), now()), level());
}

void CommandRouter::tick(Instant now) {
  large_commands_.tick(now);
  indexes_.close_orphaned_or_idle_cursors();
  tell_peers_of_cluster_scans(hub_, level(), now);
}

// KEYS travels as it does inside MULTI. A client that accepts stale reads does not pay for locks, and only the pages of
// a walk can pass a restore. With a `database`, the command lists all keyspaces that its pattern can match there.
// With `done`, that gets the reply, and a listing of only one range is left to the caller.
bool CommandRouter::list_keys_atomically(const CommandCall& call, Instant deadline, const DatabaseZero* database,
                                         ReplyDone done) {
  const KeyspaceId keyspace = call.place.keyspace;
  const DatabaseZero& known = *hub_.keyspaces.database_zero;
  if (is_default(keyspace) && call.place.database == 0 && !known.stays_in_default(call.argv[1])) {
    const auto needs_walk = [this](KeyspaceId one) { return consensus::is_convergent(one) || is_loading(hub_, one); };
    if (database == nullptr || std::ranges::any_of(known.keyspaces_of_pattern(call.argv[1]), needs_walk)) return false;
  }
  const bool is_whole =
      database == nullptr && (is_default(keyspace) ? whole() : sharding_bits(keyspace) == kWholeKeyspace);
  ScanShare::Slots slots{{0, sharding::kSlots - 1}};
  const bool is_share = covers_only_own_slots(call) && std::exchange(slots, hub_.scan_share.advertised()) != slots;
  if (consensus::is_convergent(keyspace) || call.target.consistency >= Consistency::kOne || slots.empty() ||
      is_loading(hub_, keyspace) || !(is_whole || runs_across_ranges()))
    return false;
  const uint8_t options =
      ScriptCall::kSingleCommand | ScriptCall::kOnlyReads | (is_whole ? ScriptCall::kAnySlot : ScriptCall::kMayLeave);
  ScriptCall listing{options, {}};
  // The leader may know of a rule that this node has missed.
  listing.follows_rules = is_whole && is_default(keyspace) && call.place.database == 0 && runs_across_ranges() &&
                          level() >= kDatabaseZeroLevel;
  if (listing.follows_rules) listing.options |= ScriptCall::kMayLeave;
  const std::string header = listing.header();
  const std::array<std::string_view, 6> words{kScriptReadingCommand.name, header, {}, "0", call.argv[0], call.argv[1]};
  CommandCall script{&kScriptReadingCommand, words, call.place, call.proto, call.target};
  const bool has_old_rows = key_moves_of(node_.directory.key_moves(), keyspace).has_old_rows;
  if (is_whole || (has_sole_range(keyspace) && !is_share && !has_old_rows && database == nullptr)) {
    if (done) return false;
    script.place.needs_all_keys = !is_whole;
    range_router_.run_locally_or_forward(call.target.id, range_router_.range_at(script).value_or(kAnyRange), script,
                                         deadline);
    return true;
  }
  script.place.slot = kAcrossRanges;
  PendingTransaction transaction{.command = OwnedCommand(script), .only_reads = true};
  const bool hides_keys = database != nullptr && std::ranges::any_of(database->routes, &DatabaseZero::Route::is_hidden);
  if (done || is_share || hides_keys || (has_old_rows && database == nullptr)) {
    if (!done) done = [this, target = call.target](std::string_view reply) { range_router_.deliver(target, reply); };
    const auto is_wanted = [this, slots, place = call.place,
                            seen =
                                database != nullptr ? std::optional(*database) : std::nullopt](std::string_view key) {
      return ScanShare::contains(slots, sharding::key_slot(key)) &&
             (seen ? seen->shows(seen->keyspace_of(key), key) : hub_.keyspaces.stays_in(place.keyspace, key));
    };
    transaction.done = [is_wanted, done = std::move(done)](std::string_view reply, const KeyMoments* /*moments*/) {
      done(filter_listed_keys(reply, is_wanted));
    };
  }
  transactions_.enqueue_for_session(std::move(transaction));
  return true;
}

void CommandRouter::run_internal_key_scan(KeyPlace place, Argv argv, ReplyDone done) {
  run_key_scan({find_command(argv[0]), argv, place, 2, {{ReplyTarget::Kind::kCallback, {}, 0, 0}}}, std::move(done));
}

void CommandRouter::dispatch_all_ranges_command(const CommandCall& call, Instant deadline) {
  // A restore drops the indexes and creates them again, so a search would otherwise be told that its index is unknown.
  if ((call.spec->flags & (kOfIndexes | kWrite)) == kOfIndexes && is_loading(hub_, call.place.keyspace))
    return loop_.run_later(
        [this, target = call.target] { range_router_.deliver(target, error_reply(kKeyspaceLoading)); });
  if (is_series_search(*call.spec)) return series_.execute_multi_series_command(call);
  if ((call.spec->flags & kOfIndexes) != 0) return indexes_.execute(call);
  const CommandCall bare{call.spec, {}, call.place, call.proto, call.target};
  std::optional<DatabaseZero> database = (call.spec->flags & kWrite) == 0 ? database_.database_of(call) : std::nullopt;
  if (call.spec->form == CommandForm::kKeys && list_keys_atomically(call, deadline, database ? &*database : nullptr))
    return;
  const auto restart = [this](const CommandCall& again, Instant until) { dispatch_all_ranges_command(again, until); };
  const auto make_receiver = [&] {
    ReplyDone deliver = database_.deliver_or_restart(call, deadline, restart);
    if (call.spec->form != CommandForm::kRandomKey || covers_only_own_slots(call)) return deliver;
    return confirm_null_with_keys(bare, std::move(deliver), [this](const CommandCall& keys, ReplyDone done) {
      const std::optional<DatabaseZero> seen = database_.database_of(keys);
      return range_router_.awaited(keys.target) &&
             list_keys_atomically(keys, kNever, seen ? &*seen : nullptr, std::move(done));
    });
  };
  if (database) {
    const auto count_default = [this, bare, deadline](const ReplyDone& done) {
      flush_or_count_next_keyspace(bare, {KeyspaceId()}, deadline, false, 0, [this, done](std::string_view reply) {
        if (reply.starts_with('-')) return done(reply);
        system_rows_.refresh_keyspaces([done, count = std::string(reply)](std::string_view refreshed) {
          done(refreshed.starts_with('-') ? refreshed : count);
        });
      });
    };
    return database_.list(call, std::move(*database),
                          slots_of_listing(*call.spec, covers_only_own_slots(call), hub_, level(), now()),
                          make_receiver(), count_default);
  }
  if (call.spec->place == CommandPlace::kWalk) return run_key_scan(call, make_receiver());
  const bool flushes = (call.spec->flags & kFlushes) != 0;
  const uint64_t import = flushes && call.argv.size() > 1 ? parse_import_number(call.argv[1]) : 0;
  if (flushes && import == 0 && (needs_current_directory(node_.directory, call) || flush_guard_.may_require_backup()))
    return flush_after_backup(bare);
  flush_or_count_keyspaces(bare, import != 0 ? std::vector{call.place.keyspace} : affected_keyspaces(call), deadline,
                           false, import);
}

std::vector<KeyspaceId> CommandRouter::affected_keyspaces(const CommandCall& call) const {
  if (database_.database_of(call)) return hub_.keyspaces.database_zero->keyspaces_of_prefix({});
  std::vector<KeyspaceId> keyspaces{call.place.keyspace};
  if (call.spec->form == CommandForm::kAllKeyspaces) {
    for (const auto& [number, keyspace] : hub_.keyspaces.by_number) keyspaces.push_back(keyspace);
  }
  return keyspaces;
}

// Finds out whether a flush would delete anything. The counts are ordered after the connection's earlier writes, as the
// flush would be. A keyspace that cannot be counted is assumed to have keys.
void CommandRouter::probe_if_flush_deletes_data(const CommandCall& flush, std::vector<KeyspaceId> keyspaces,
                                                std::function<void(bool)> done) {
  if (keyspaces.empty()) return done(false);
  const KeyspaceId keyspace = keyspaces.back();
  keyspaces.pop_back();
  const bool takes_all = flush.spec->form == CommandForm::kAllKeyspaces;
  // A count asks only one replica of a convergent range, which may lack keys that the flush would find.
  if (consensus::is_convergent(keyspace) ||
      ((takes_all || flush.place.database == 0) && indexes_.has_user_defined_indexes(keyspace)))
    return done(true);
  const bool of_one_database = !takes_all && is_default(keyspace) && has_databases(*this);
  const auto count_keys = [=, this](const KeyCountDone& counted) {
    RangeBroadcast all{{find_command("DBSIZE"), {}, flush.place, flush.proto, flush.target}, kNever, {}, {}};
    all.call.place.keyspace = keyspace;
    all.call.target.consistency = Consistency::kDefault;
    all.part_for = [of_one_database, fences = database_.known_fences_word(keyspace, DatabaseCommands::Lister::kNode)](
                       const sharding::RangeMap::Span& span) {
      return key_count_request(span, of_one_database, fences);
    };
    all.done = [counted](const std::vector<std::string>& counts, std::string_view error) {
      uint64_t sum = 0;
      for (std::string_view count : counts) sum += static_cast<uint64_t>(take_head(count).number);
      counted(error.empty() ? sum : UINT64_MAX);
    };
    broadcast_to_ranges(loop_, ranges_, range_router_, std::move(all));
  };
  const auto go_on = [=, this, done = std::move(done)](bool is_empty) {
    is_empty ? probe_if_flush_deletes_data(flush, keyspaces, done) : done(true);
  };
  // The streams of change feeds do not count, because a feed recreates its stream right after a FLUSHALL. Otherwise a
  // second FLUSHALL would take an almost empty backup, which would hide the useful one. The keys are counted again once
  // the streams are known to exist, because the first count may have seen another key instead.
  std::set<std::string> streams;
  for (const KeyspaceId id : hub_.keyspaces.with_feed) {
    const Feed feed = Feed::decode(node_.directory.feed(id));
    if (takes_all && feed.is_on() && feed.keyspace == keyspace) streams.emplace(feed.stream);
  }
  count_keys([=, this](uint64_t keys) {
    if (keys == 0 || keys > streams.size()) return go_on(keys == 0);
    count_keys_holding_streams(range_router_, keyspace, streams, 0, [=](uint64_t existing) {
      count_keys([=](uint64_t again) { go_on(again <= existing); });
    });
  });
}

void CommandRouter::flush_after_backup(const CommandCall& call) {
  const auto needs_backup = [this, call](std::function<void(bool)> tell) {
    if (database_.database_of(call) && !database_.flush_refusal().empty()) return tell(false);
    std::vector<KeyspaceId> guarded = affected_keyspaces(call);
    std::erase_if(guarded, [this](KeyspaceId id) { return !flush_guard_.requires_backup_of(id); });
    probe_if_flush_deletes_data(call, std::move(guarded), std::move(tell));
  };
  const auto keyspaces_now = [this, call] { return affected_keyspaces(call); };
  const auto is_wanted = [this, id = call.target.id] {
    return hub_.find(id) != nullptr && !range_router_.forwarding().closed(id);
  };
  const uint32_t number = node_.directory.keyspace(call.place.keyspace).number;
  flush_guard_.back_up_before_flush_if_needed(
      {std::string(call.spec->name), needs_backup, keyspaces_now, is_wanted},
      [this, call, number](std::string_view reply) {
        if (reply.starts_with('-')) return range_router_.deliver(call.target, reply);
        if (call.spec->form != CommandForm::kAllKeyspaces && number < kDatabases &&
            node_.directory.keyspace(call.place.keyspace).number >= kDatabases)
          return range_router_.deliver(
              call.target, "-TRYAGAIN the keyspace has got another number meanwhile; the command was not applied\r\n");
        // An import or a restore may have begun meanwhile.
        const std::vector<KeyspaceId> keyspaces = affected_keyspaces(call);
        if (std::ranges::any_of(keyspaces, [this](KeyspaceId id) { return hub_.keyspaces.imports.contains(id); }))
          return range_router_.deliver(call.target, error_reply(kFollowsImport));
        std::optional<DatabaseZero> database = database_.database_of(call);
        if (!database) return flush_or_count_keyspaces(call, keyspaces, kNever, false);
        database_.flush(call, std::move(*database), [this, call](bool has_deleted) {
          flush_or_count_keyspaces(call, {KeyspaceId()}, kNever, has_deleted);
        });
      });
}

// If this node has missed the pause of a key move, the flush may have reached the source only after its last changes
// were copied. The keys then live on in a keyspace that the flush did not know.
void CommandRouter::confirm_flush_of_all_keyspaces(const ReplyTarget& target) {
  system_rows_.refresh_keyspaces([this, target](std::string_view reply) {
    const Session* session = hub_.find(target.id);
    const KeyMoves& moves = node_.directory.key_moves();
    const bool may_switch =
        reply.starts_with('-') || (moves.running && moves.running->stage == KeyMove::Stage::kFencing);
    const bool has_switched = session != nullptr && session->client().known_switches != moves.switches;
    range_router_.deliver(target, may_switch || has_switched ? "-INDETERMINATE keys may have moved to another keyspace "
                                                               "meanwhile, and still exist; repeat the command\r\n"
                                                             : "+OK\r\n");
  });
}

// DBSIZE, FLUSHALL or FLUSHDB runs in one keyspace after another, from the last one. `flushed`: keys or indexes are
// gone already. `import` is the number of the import or restore whose flush this is, or 0.
void CommandRouter::flush_or_count_keyspaces(CommandCall call, std::vector<KeyspaceId> keyspaces, Instant deadline,
                                             bool flushed, uint64_t import) {
  const KeyspaceId keyspace = keyspaces.back();
  if (call.spec->evaluate == nullptr || !has_merge_under_way(node_.directory, keyspace))
    return flush_or_count_next_keyspace(call, std::move(keyspaces), deadline, flushed, import);
  // A flush fails if two ranges merge after it has emptied only one of them. So it first waits for the known merges.
  const auto is_given_up = [this, target = call.target, grace_end = loop_.now() + kClosedClientGrace] {
    const bool closed = target.kind == ReplyTarget::Kind::kSession && range_router_.forwarding().closed(target.id);
    return !range_router_.awaited(target) || (closed && loop_.now() >= grace_end);
  };
  const auto is_over = [=, this] { return is_given_up() || !has_merge_under_way(node_.directory, keyspace); };
  loop_.run_later([=, this] {
    loop_.poll_until(loop_.now() + node_.options.wait_for_leader, is_over, [=, this] {
      if (!is_given_up()) return flush_or_count_next_keyspace(call, keyspaces, kNever, flushed, import);
      range_router_.deliver(call.target, error_of_parts(error_reply(kClientClosed), flushed));
    });
  });
}

void CommandRouter::flush_or_count_next_keyspace(CommandCall call, std::vector<KeyspaceId> keyspaces, Instant deadline,
                                                 bool flushed, uint64_t import, ReplyDone counted) {
  const KeyspaceId keyspace = call.place.keyspace = keyspaces.back();
  const bool counts = call.spec->evaluate == nullptr, share = covers_only_own_slots(call);
  // The system range does not check whether an import has locked the keyspace, so this node does before it drops
  // indexes.
  const auto refusal = [=, this] {
    return import_fence_error(leased_import(keyspace, hub_), {FencedWriter::Kind::kWriter, import});
  };
  // A flush drops the indexes first. Otherwise a global index would lose the entries of keys written during the flush.
  const bool drops_indexes = !counts && call.place.database == 0 && !flush_keeps_indexes(hub_, keyspace);
  if (drops_indexes && indexes_.has_user_defined_indexes(keyspace)) {
    if (const std::string_view error = refusal(); !error.empty())
      return loop_.run_later([this, target = call.target, reply = error_of_parts(error_reply(error), flushed)] {
        range_router_.deliver(target, reply);
      });
    return indexes_.drop_user_defined_indexes(keyspace, [=, this](std::string_view error) {
      if (error.empty()) return flush_or_count_keyspaces(call, keyspaces, kNever, true, import);
      range_router_.deliver(call.target, error_of_parts(error, flushed));
    });
  }
  keyspaces.pop_back();
  RangeBroadcast all{call, deadline, {}, {}};
  // FLUSHALL covers keyspaces that may not support the connection's consistency level. These use their default.
  Consistency& consistency = all.call.target.consistency;
  if (consistency == Consistency::kSession ||
      !unsupported_consistency_error(consensus::protocol_of(keyspace), consistency).empty())
    consistency = Consistency::kDefault;
  const std::string fences = counts ? database_.known_fences_word(keyspace, DatabaseCommands::Lister::kKeyspace) : "";
  const auto restart = [this](const CommandCall& again, Instant until) { dispatch_all_ranges_command(again, until); };
  if (counts && !counted) counted = database_.deliver_or_restart(call, deadline, restart);
  all.part_for = [=, this](const sharding::RangeMap::Span& span) -> RangeBroadcast::Part {
    const KeyPlace first{{}, static_cast<uint16_t>(span.first_slot)};
    const auto advertised = share ? node_.directory.range_map().locate(first) : std::nullopt;
    if (share && (!advertised || node_.directory.owner(*advertised) != node_.identity.node)) return {};
    if (import != 0) return {&kFlushGenerationCommand, {std::to_string(span.generation), std::to_string(import)}};
    if (counts) return key_count_request(span, is_default(keyspace) && has_databases(*this), fences);
    if (span.generation > 1) return {&kFlushGenerationCommand, {std::to_string(span.generation)}};
    return {call.spec};
  };
  const auto go_on = [=, this](const std::vector<std::string>& replies, std::string_view error) {
    const bool some = (flushed || (!counts && !replies.empty())) && !CAIRN_PLANTED("partial-flush-says-not-applied");
    if (!keyspaces.empty() && (error.empty() || error == kKeyspaceDeleted))
      return flush_or_count_keyspaces(call, keyspaces, kNever, some, import);
    if (!error.empty() && counts) return counted(error_of_parts(error, false));
    if (!error.empty())
      return range_router_.deliver(call.target, error_of_parts(error, some && error != kKeyspaceDeleted));
    int64_t sum = 0;
    for (std::string_view reply : replies) sum += take_head(reply).number;
    const bool may_miss_moved_keys = !counts && import == 0 && is_default(keyspace) && call.place.database == 0 &&
                                     (hub_.keyspaces.moving || database_.database_of(call));
    if (call.spec->form == CommandForm::kAllKeyspaces || may_miss_moved_keys)
      return confirm_flush_of_all_keyspaces(call.target);
    counts ? counted(":" + std::to_string(sum) + "\r\n") : range_router_.deliver(call.target, "+OK\r\n");
  };
  all.done = [=, this](const std::vector<std::string>& replies, std::string_view error) {
    if (!drops_indexes || !indexes_.has_user_defined_indexes(keyspace) || !refusal().empty())
      return go_on(replies, error);
    // These indexes were created during the flush. The reply waits, or the drop could hit one that the client creates
    // next.
    indexes_.drop_user_defined_indexes(keyspace, [=, first_error = std::string(error)](std::string_view drop_error) {
      go_on(replies, first_error.empty() ? drop_error : first_error);
    });
  };
  broadcast_to_ranges(loop_, ranges_, range_router_, std::move(all));
}

// ---- requests to the system range ----

void CommandRouter::submit_cluster_change_request(const Request& request, Done done) {
  system_rows_.submit_to_system_leader(request, [this, done = std::move(done)](std::string_view reply) {
    const bool refused = reply.starts_with(kNoSuchThing) || reply.starts_with(kCannotBe);
    std::string text(reply.starts_with('+') ? "+OK\r\n" : reply);
    if (refused) text.replace(1, text.find(' ') - 1, "ERR");
    loop_.run_later([done, text] { done(text); });
  });
}

void CommandRouter::decommission(NodeId node, Done done) {
  submit_cluster_change_request({.kind = Request::Kind::kDecommission, .node = node}, std::move(done));
}

// Takes over one range from the node that leads the most.
void CommandRouter::lead_one_more(Done done) {
  const NodeId self = node_.identity.node;
  std::map<NodeId, size_t> led;
  for (const auto& [id, row] : node_.directory.ranges()) ++led[row.preferred];
  const sharding::RangeDescriptor* best = nullptr;
  for (const auto& [id, row] : node_.directory.ranges()) {
    if (row.preferred == self || row.replica_on(self).value == 0 || node_.directory.with_orders().contains(id))
      continue;
    if (best == nullptr || led[row.preferred] > led[best->preferred]) best = &row;
  }
  if (best != nullptr)
    return submit_cluster_change_request({.kind = Request::Kind::kTransfer, .range = best->id, .node = self},
                                         std::move(done));
  loop_.run_later([done = std::move(done)] { done("-ERR this node leads every range that it has a copy of\r\n"); });
}

}  // namespace cairn::server
