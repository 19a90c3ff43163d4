#include "server/commands/databases.h"

#include <algorithm>
#include <array>
#include <optional>

#include "base/codec.h"
#include "server/commands/arguments.h"
#include "server/commands/events.h"
#include "server/commands/eviction.h"
#include "server/commands/fence.h"
#include "server/commands/import.h"
#include "server/commands/inner_commands.h"
#include "server/commands/keys.h"
#include "server/commands/session_commands.h"
#include "server/resp/number.h"
#include "sharding/key_encoding.h"
#include "sharding/range_descriptor.h"
#include "sharding/slot.h"

namespace cairn::server {

bool has_databases(const sharding::RangeDescriptor& range) { return range.whole && is_default(range.keyspace_id); }
bool has_databases(const EvalContext& ctx) { return ctx.rows.range != nullptr && has_databases(*ctx.rows.range); }

uint32_t selected_database_number(const EvalContext& ctx) {
  return (ctx.rows.range != nullptr ? ctx.rows.range->number : 0) + ctx.database;
}

namespace {
// A command may have events for a feed and no effects, and then still needs a log entry. A transaction across ranges
// needs no such care, because it sends a share for events alone.
[[gnu::always_inline]] inline EvalStatus evaluate_and_log_feed_events(EvalContext& ctx, const CommandSpec& spec,
                                                                      Argv argv) {
  if (ctx.rows.range->feed.empty()) return spec.evaluate(ctx, argv);
  const size_t before = ctx.rows.written().count;
  const EvalStatus status = spec.evaluate(ctx, argv);
  if (status == EvalStatus::kDone && !ctx.rows.across_ranges && ctx.rows.written().count == before)
    force_entry_for_feed_events(ctx.rows);
  return status;
}

// Evaluates a command that an import's write fence (fence.h) may affect. A read may delete expired keys so that it sees
// them as absent. In a fenced keyspace those deletions are rolled back.
EvalStatus evaluate_under_import_fence(EvalContext& ctx, const CommandSpec& spec, Argv argv) {
  const FencedWriter writer = FencedWriter::classify_command(spec, argv);
  if (const std::string_view refusal = import_fence_error(ctx.rows.import, writer); !refusal.empty())
    return fail(ctx, refusal);
  ctx.rows.importing = ctx.rows.import != 0 && writer.kind != FencedWriter::Kind::kReader &&
                       writer.kind != FencedWriter::Kind::kNodeReader;
  const size_t before = ctx.rows.written().count;
  const EvalStatus status = evaluate_and_log_feed_events(ctx, spec, argv);
  const bool undone = status == EvalStatus::kDone && bars_writes(ctx.rows) && ctx.rows.written().count != before;
  return undone ? EvalStatus::kRefused : status;
}
}  // namespace

EvalStatus evaluate_at(KeyPlace place, const CommandSpec& spec, Argv argv, RowView& rows, RespWriter& reply,
                       KeyLookups& lookups) {
  EvalContext ctx{rows, reply, place.keyspace, place.slot, &lookups, asks_for_keys(spec)};
  rows.importing = rows.crossed_slots = rows.listed_keys = false;
  rows.has_all_keys = place.needs_all_keys;
  if (rows.range->whole || !rows.range->fenced.empty()) {
    if (const Answered answered = enter_database_and_check_command(ctx, spec, argv, place.database)) return *answered;
  }
  if (rows.cache.full && takes_room(spec, argv)) return fail(ctx, kOutOfMemory);
  if (rows.cache.evicts_above_bytes != 0 && has_value_above_size_limit(rows, spec, argv))
    return fail(ctx, kValueAboveLimit);
  // Without a fence, only the commands that can carry the number of an import have to be judged.
  const bool meets_fence = rows.import != 0 || is_exec(spec) || spec.evaluate == &evaluate_flush_of_range;
  return meets_fence ? evaluate_under_import_fence(ctx, spec, argv) : evaluate_and_log_feed_events(ctx, spec, argv);
}

namespace {
// SWAPDB cannot work with a prefix rule: the rule's keys could not leave database 0, and the other database's keys with
// that prefix would become unreachable.
constexpr std::string_view kSwapBesideRule =
    "ERR database 0 cannot be swapped while a prefix rule gives some of its keys to another keyspace";

constexpr std::string_view kSwapBesideIndex = "ERR database 0 cannot be swapped while it has an index";

// FLUSHDB gives a database an id that no row has had, so it deletes one prefix and nothing else.
struct DatabaseIds {
  std::array<KeyspaceId, kDatabases> ids;
  uint32_t next = kDatabases;
  bool stored = false;

  // None: the row is not in memory.
  static std::optional<DatabaseIds> read(RowView& rows) {
    const RowResult row = rows.get(kDatabasesRow);
    if (row.state == RowState::kNeedsRows) return std::nullopt;
    DatabaseIds all;
    all.stored = row.state == RowState::kFound;
    Decoder in(row.value);
    for (uint32_t number = 0; number < kDatabases; ++number)
      all.ids.at(number).value = all.stored ? in.u32() : number == 0 ? 0 : kDatabaseOfDefault | number;
    if (all.stored) all.next = in.u32();
    return all;
  }
  void write(RowView& rows) const {
    std::string row;
    for (const KeyspaceId id : ids) put_u32(row, id.value);
    put_u32(row, next);
    rows.put(kDatabasesRow, row);
    rows.databases.mapped = true;
  }
};

EvalStatus save_database_ids_and_reply(EvalContext& ctx, const DatabaseIds& all, DatabaseSet changed) {
  all.write(ctx.rows);
  ctx.rows.databases.changed |= changed;
  ctx.keyspace = all.ids.at(ctx.database);
  return answer_ok(ctx);
}

EvalStatus swap_databases(EvalContext& ctx, Argv argv) {
  uint8_t first = 0, second = 0;
  const std::string_view error = parse_swapdb_arguments(argv, has_databases(ctx) ? kDatabases : 1, first, second);
  if (!error.empty()) return fail(ctx, error);
  auto all = DatabaseIds::read(ctx.rows);
  if (!all) return EvalStatus::kNeedsRows;
  if (first == second) return answer_ok(ctx);
  if (std::min(first, second) == 0 && !ctx.rows.range->fenced.empty()) return refuse_transaction(ctx, kSwapBesideRule);
  if (std::min(first, second) == 0 && ctx.rows.range->has_indexes()) return refuse_transaction(ctx, kSwapBesideIndex);
  std::swap(all->ids.at(first), all->ids.at(second));
  send_feed_gap(ctx, "swap", false);
  return save_database_ids_and_reply(ctx, *all, only_database(first) | only_database(second));
}

EvalStatus flush_selected_database(EvalContext& ctx, Argv argv) {
  if (!is_flush_mode(argv.subspan(1))) return fail(ctx, kSyntaxError);
  if (!has_databases(ctx)) return fail(ctx, kNoSuchDatabase);
  auto all = DatabaseIds::read(ctx.rows);
  if (!all) return EvalStatus::kNeedsRows;
  if (all->next + 1 == kDatabaseOfDefault)
    return fail(ctx, "ERR FLUSHDB has run 2147483631 times; FLUSHALL begins anew");
  std::string prefix;
  sharding::append_keyspace_prefix(prefix, ctx.keyspace);
  ctx.rows.remove_prefix(prefix);
  // The rows of a feed lie under the id that database 0 had at first.
  send_feed_gap(ctx, "flush", ctx.keyspace == ctx.rows.range->keyspace_id);
  all->ids.at(ctx.database).value = kDatabaseOfDefault | all->next++;
  return save_database_ids_and_reply(ctx, *all, only_database(ctx.database));
}

// The client's node may not have known the rule when it queued the command. The keys behind the rule would survive.
EvalStatus flush_in_transaction(EvalContext& ctx, Argv argv) {
  if (ctx.database != 0 || ctx.rows.level < kDatabaseZeroLevel || !has_databases(ctx) || ctx.rows.range->fenced.empty())
    return flush_selected_database(ctx, argv);
  return refuse_transaction(ctx, kFlushBesideRule);
}

EvalStatus drop_keys(EvalContext& ctx, Argv argv) {
  for (const std::string_view name : argv.subspan(1)) {
    if (!ctx.rows.range->holds(sharding::key_slot(name), name)) return fail(ctx, kRangeReshaped);
  }
  bool needs_rows = false;
  for (const std::string_view name : argv.subspan(1)) {
    KeyAccess key(ctx, name);
    const KeyState state = key.load_expiring(0);
    needs_rows = needs_rows || state == KeyState::kNeedsRows;
    if (state != KeyState::kFound) continue;
    key.drop();
    send_feed_event(ctx, kGenericEvent, "del", name);
  }
  return needs_rows ? EvalStatus::kNeedsRows : answer_ok(ctx);
}

// The leader names the keys that it expires or evicts by the id in their rows.
Answered enter_database_by_keyspace_id(EvalContext& ctx) {
  const auto all = DatabaseIds::read(ctx.rows);
  if (!all) return EvalStatus::kNeedsRows;
  const auto* const found = std::ranges::find(all->ids, ctx.keyspace);
  if (found == all->ids.end()) return answer_ok(ctx);  // The database has been flushed since.
  return enter_database(ctx, static_cast<uint8_t>(found - all->ids.begin()));
}

Answered persist_database_ids_on_write(EvalContext& ctx) {
  if (ctx.database == 0) return std::nullopt;
  const auto all = DatabaseIds::read(ctx.rows);
  if (!all) return EvalStatus::kNeedsRows;
  if (!all->stored) all->write(ctx.rows);
  return std::nullopt;
}

}  // namespace

bool has_lost_all_keys(const sharding::RangeDescriptor& range) {
  return !range.fenced.empty() && range.fenced.front().empty();
}

bool is_key_routed_to_other_keyspace(const EvalContext& ctx, std::string_view key) {
  return ctx.database == 0 && ctx.rows.range != nullptr &&
         std::ranges::any_of(ctx.rows.range->fenced,
                             [&](const std::string& prefix) { return key.starts_with(prefix); });
}

Answered enter_database(EvalContext& ctx, uint8_t database) {
  const auto all = DatabaseIds::read(ctx.rows);
  if (!all) return EvalStatus::kNeedsRows;
  ctx.keyspace = all->ids.at(database);
  ctx.database = database;
  ctx.rows.databases.entered |= only_database(database);
  return std::nullopt;
}

Answered enter_numbered(EvalContext& ctx, int64_t number, std::string_view command) {
  if (number == selected_database_number(ctx)) return std::nullopt;
  if (!has_databases(ctx) && number >= 0 && number < kDatabases)
    return fail(ctx, "ERR " + std::string(command) + " cannot reach another keyspace");
  if (!has_databases(ctx) || number < 0 || number >= kDatabases) return fail(ctx, kNoSuchDatabase);
  return enter_database(ctx, static_cast<uint8_t>(number));
}

Answered admit(EvalContext& ctx, const CommandSpec& spec, Argv argv) {
  if (ctx.rows.range != nullptr && !ctx.rows.range->fenced.empty() && spec.place != CommandPlace::kHome) {
    bool fenced = has_lost_all_keys(*ctx.rows.range) && (spec.flags & (kUpkeep | kForOneReplica)) == 0;
    for_each_key(spec, argv,
                 [&](std::string_view key) { fenced = fenced || is_key_routed_to_other_keyspace(ctx, key); });
    if (fenced) return refuse_transaction(ctx, kFenced);
  }
  if (ctx.rows.cache.evicts_above_bytes != 0 && has_value_above_size_limit(ctx.rows, spec, argv))
    return fail(ctx, kValueAboveLimit);
  return (spec.flags & kWrite) != 0 ? persist_database_ids_on_write(ctx) : std::nullopt;
}

Answered admit_write(EvalContext& ctx, std::string_view key) {
  return is_key_routed_to_other_keyspace(ctx, key) ? refuse_transaction(ctx, kFenced)
                                                   : persist_database_ids_on_write(ctx);
}

Answered enter_database_and_check_command(EvalContext& ctx, const CommandSpec& spec, Argv argv, uint8_t database) {
  if (&spec == &kExpireDueCommand || &spec == &kEvictCommand)
    return has_databases(ctx) ? enter_database_by_keyspace_id(ctx) : std::nullopt;
  if (const Answered answered = has_databases(ctx) ? enter_database(ctx, database) : std::nullopt) return answered;
  return is_exec(spec) ? std::nullopt : admit(ctx, spec, argv);  // The commands of an EXEC are checked one by one.
}

EvaluateFn database_command(const CommandSpec& spec) {
  if (spec.session == SessionCommand::kSelect) return &evaluate_select;
  if (spec.session == SessionCommand::kSwapdb) return &swap_databases;
  return spec.evaluate == &evaluate_flushdb ? &flush_in_transaction : nullptr;
}

bool is_database_swap_or_flush(const CommandSpec& spec, Argv argv) {
  if ((spec.flags & kWrite) == 0) return false;
  if (!is_exec(spec)) return &spec == &kSwapDatabasesCommand || spec.place == CommandPlace::kEverywhere;
  return argv.size() > 2 && std::ranges::any_of(argv.subspan(2), [](std::string_view command) {
           const CommandSpec* queued = find_command(Decoder(command).bytes());
           return queued != nullptr && queued->session != SessionCommand::kSelect &&
                  database_command(*queued) != nullptr;
         });
}

EvalStatus evaluate_select(EvalContext& ctx, Argv argv) {
  int64_t number = 0;
  if (!parse_integer(argv[1], number) || number != static_cast<int32_t>(number)) return fail(ctx, kNotAnInteger);
  const Answered answered = enter_numbered(ctx, number, "SELECT in a script");
  return answered ? *answered : answer_ok(ctx);
}

// If the range holds only one database, FLUSHDB drops its files at once.
EvalStatus evaluate_flushdb(EvalContext& ctx, Argv argv) {
  const auto all = has_databases(ctx) ? DatabaseIds::read(ctx.rows) : DatabaseIds();
  if (!all) return EvalStatus::kNeedsRows;
  return all->stored ? flush_selected_database(ctx, argv.first(1)) : evaluate_flush(ctx, argv);
}

std::string_view parse_swapdb_arguments(Argv argv, int64_t databases, uint8_t& first, uint8_t& second) {
  int64_t a = 0, b = 0;
  if (!parse_integer(argv[1], a) || a != static_cast<int32_t>(a)) return "ERR invalid first DB index";
  if (!parse_integer(argv[2], b) || b != static_cast<int32_t>(b)) return "ERR invalid second DB index";
  if (std::min(a, b) < 0 || std::max(a, b) >= databases) return kNoSuchDatabase;
  first = static_cast<uint8_t>(a);
  second = static_cast<uint8_t>(b);
  return {};
}

const CommandSpec kDropKeysCommand = internal_command("\001DROPKEYS", -2, kWrite, &drop_keys, true);
const CommandSpec kSwapDatabasesCommand = internal_command("\x01SWAPDB", 3, kWrite, &swap_databases);

}  // namespace cairn::server
