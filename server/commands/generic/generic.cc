// Commands that work on keys of every type: DEL, UNLINK, EXISTS, TOUCH, TYPE, RENAME, COPY, and FLUSHALL's part of one
// range.
#include <array>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "base/codec.h"
#include "server/commands/arguments.h"
#include "server/commands/collection/call.h"
#include "server/commands/databases.h"
#include "server/commands/generic/generic_commands.h"
#include "server/commands/generic/rule_databases.h"
#include "server/commands/generic/value_commands.h"
#include "server/commands/row_order.h"
#include "server/commands/rows/chunk_versions.h"
#include "server/commands/rows/row_class.h"
#include "server/commands/series/rules.h"
#include "server/commands/session_commands.h"
#include "server/resp/error_texts.h"
#include "sharding/key_encoding.h"
#include "storage/rows/row_page.h"

namespace cairn::server {
namespace {

// Calls `on_found(key)` for each key that exists and answers how many there were. A row of an unknown format
// is a key that exists, but is not touched: what else belongs to it is not known.
template <class OnFound>
EvalStatus for_each_key(EvalContext& ctx, Argv argv, bool count_corrupt, OnFound on_found) {
  int64_t count = 0;
  bool needs_rows = false;
  const Argv keys = argv.subspan(1);
  const RowOrder order = order_of_keys(ctx, keys);
  for (size_t i = 0; i < keys.size(); ++i) {
    KeyAccess key(ctx, keys[order[i]]);
    switch (key.load()) {
      case KeyState::kFound:
        ++count;
        on_found(key);
        break;
      case KeyState::kAbsent: break;
      case KeyState::kNeedsRows: needs_rows = true; break;
      case KeyState::kTooLong:
      case KeyState::kCorrupt: count += count_corrupt ? 1 : 0; break;
    }
  }
  if (needs_rows) return EvalStatus::kNeedsRows;
  return answer(ctx, count);
}

// ---- RENAME and COPY ----

constexpr uint64_t kCopiedPageBytes = 1u << 20;
constexpr uint64_t kCopiedPageBytesAcrossMax = uint64_t{64} << 20;
constexpr std::string_view kSameObject = "ERR source and destination objects are the same";

struct Pair {
  MetaRow from;  // its payload stays valid until its row is written; a string that is copied as text is kString
  bool from_found = false;
  bool to_found = false;
};

// A sparse string would be filled up if it were copied as text, and a HyperLogLog would lose its small chunks.
bool is_copied_by_rows(const StringLayout& layout) {
  // The base counts twice, because patches may overlay all of it. Text is preferred unless the rows save 1/16.
  const bool has_short_patches = layout.base_length + layout.counted_bytes() < layout.length - (layout.length / 16);
  return layout.length > std::min<uint64_t>(kStringBytesMax, layout.stored_bytes_max()) || has_short_patches ||
         !layout.histogram.empty();
}

// Goes on with two keys that are found or absent; both are asked for together. `there`: the database of the second.
Answered load_pair(EvalContext& ctx, EvalContext& there, Argv argv, bool asks_for_source, Pair& pair) {
  Answered first, second;
  {
    const Asking asking(ctx, asks_for_source);
    KeyAccess from(ctx, argv[1]);
    first = load_key(ctx, from);
    pair.from = from.meta();
    if (!first && from.chunked() && !is_copied_by_rows(from.layout())) {
      pair.from.encoding = Encoding::kString;
      first = go_on(ctx, from.read_text(pair.from.payload));
    }
    pair.from_found = from.found();
  }
  if (first == EvalStatus::kDone) return first;
  KeyAccess to(there, argv[2]);
  second = load_key(there, to);
  pair.to_found = to.found();
  return first ? first : second;
}

template <class Visit>
void for_each_row_to_copy(Call& call, const std::string& prefix, Visit visit) {
  RowView& rows = call.ctx.rows;
  const auto see = [&](std::string_view key, std::string_view value) {
    visit(key.substr(prefix.size()), value);
    return call.spend(WorkBudget::kRow * (WorkBudget::of_scanned(value.size()) - 1)) && call.ok();
  };
  storage::RowPage page{.prefix = prefix, .start_after = {}, .bytes_max = kCopiedPageBytes};
  for (RowView::PageEnd end; !end.complete && call.ok(); page.start_after = end.reached) {
    if (rows.page(page, see, end) == RowState::kNeedsRows) call.rows_missing();
    // Across ranges the command runs again for each page, so pages grow.
    if (rows.across_ranges) page.bytes_max = std::min(4 * page.bytes_max, kCopiedPageBytesAcrossMax);
  }
}

bool is_chunk_of(const std::set<uint64_t>& versions, std::string_view suffix) {
  return suffix.size() >= sizeof(uint64_t) && versions.contains(get_big_u64(suffix.data()));
}

void add_chunk_version_of_field(Encoding encoding, std::string_view row, std::set<uint64_t>& versions) {
  if (ElementValue value; decode_element(encoding, row, value) && value.chunked) versions.insert(value.version);
}

// With `chunk_versions` the rows are the chunks of a hash, and only those of these versions are copied.
void copy_rows(Call& call, const std::string& from, const std::string& to,
               const std::set<uint64_t>* chunk_versions = nullptr) {
  RowView& rows = call.ctx.rows;
  if (rows.bulk != nullptr) return rows.bulk->copy_bulk(from, to);
  if (rows.across_ranges && chunk_versions == nullptr) {
    const std::array copies{RowCopy{from, to}};
    if (rows.remote->try_to_stream(copies)) return;
  }
  for_each_row_to_copy(call, from, [&](std::string_view suffix, std::string_view value) {
    if (chunk_versions != nullptr && !is_chunk_of(*chunk_versions, suffix)) return;
    rows.put(to + std::string(suffix), value);
    call.wrote_row();
  });
}

// The chunks of a deleted field can still be read until that deletion is applied, so a copy asks the fields which
// chunks are in use. Otherwise the new hash would get chunks that nothing ever deletes. A bulk copy follows deletions
// by itself.
std::set<uint64_t> chunk_versions_in_use(Call& call, const std::string& key_prefix, const MetaRow& hash) {
  std::set<uint64_t> versions;
  if (call.ctx.rows.bulk != nullptr) return versions;
  const std::string fields = sharding::version_prefix(key_prefix, sharding::RowKind::kElement, hash.version);
  for_each_row_to_copy(call, fields, [&](std::string_view /*field*/, std::string_view row) {
    add_chunk_version_of_field(hash.encoding, row, versions);
  });
  return versions;
}

// Streamed fields pass only once, so here they come before the chunks, and tell on their way which ones are in use.
bool try_to_stream_long_values(RowView& rows, Encoding encoding, RowCopy fields, RowCopy chunks) {
  if (!rows.across_ranges) return false;
  const auto in_use = std::make_shared<std::set<uint64_t>>();
  fields.keeps = [encoding, in_use](std::string_view /*field*/, std::string_view row) {
    add_chunk_version_of_field(encoding, row, *in_use);
    return true;
  };
  chunks.keeps = [in_use](std::string_view suffix, std::string_view /*chunk*/) { return is_chunk_of(*in_use, suffix); };
  const std::array copies{std::move(fields), std::move(chunks)};
  return rows.remote->try_to_stream(copies);
}

// argv[2] is absent.
Answered copy_series(EvalContext& ctx, KeyspaceId from_keyspace, Argv argv, bool renames) {
  EvalContext from_ctx = ctx;
  from_ctx.keyspace = from_keyspace;
  Call reading(from_ctx, argv), call(ctx, argv);
  const Asking asking(ctx, false);
  series::Series from(reading, argv[1], series::Series::Reach::kOther), to(call, argv[2]);
  if (reading.ok()) series::copy_series(from, to, renames);
  if (!reading.ok()) return reading.finish();
  const auto blocks = [](EvalContext& where, const series::Series& of) {
    return sharding::version_prefix(KeyAccess(where, of.key()).key_prefix(), sharding::RowKind::kBlock,
                                    of.head().version);
  };
  if (from.head().sealed_end_ms != 0) copy_rows(call, blocks(from_ctx, from), blocks(ctx, to));
  to.save();
  return call.ok() ? Answered() : call.finish();
}

constexpr size_t kSmallCopyBytesMax = 4U << 10;

// Puts what argv[1] holds, expiry included, in place of what argv[2] holds. With `renames` a series keeps its rules.
Answered copy_key(EvalContext& ctx, KeyspaceId from_keyspace, Argv argv, const MetaRow& from, bool renames = false) {
  KeyAccess to(ctx, argv[2]);
  if (const Answered answered = load_key(ctx, to)) return answered;
  // Even RENAME needs space for a second copy, until a compaction drops the first.
  if (from.has_more_rows() || from.type() == ValueType::kSeries || from.payload.size() > kSmallCopyBytesMax)
    ctx.rows.cache.took_room = true;
  if (from.type() == ValueType::kSeries) {
    // Under a retention, the rows of a series have deadlines.
    const KeyspaceId source = keyspace_storing(ctx, argv[1]), target = keyspace_storing(ctx, argv[2]);
    if (source != target && (has_retention(source) || has_retention(target)))
      return refuse_transaction(ctx,
                                "CROSSSLOT a time series cannot be copied into or out of a keyspace with a retention");
    to.drop();
    return copy_series(ctx, from_keyspace, argv, renames);
  }
  if (to.found()) notify(ctx, kNewKeyEvent, "new", argv[2]);  // as in Redis, it is deleted and made again
  to.drop();
  if (from.encoding == Encoding::kString) {
    to.put_string(from.payload, {}, from.expire_ms);
    return std::nullopt;
  }
  Call call(ctx, argv);
  std::string row;
  append_meta_header(row, from.encoding, from.expire_ms, from.long_values);
  std::string_view payload = from.payload;
  const bool is_string = from.type() == ValueType::kString;
  if (from.has_more_rows() && (is_string || call.expect(WorkBudget::kRow * from.count))) {
    const std::string source = prefix_of_key(from_keyspace, argv[1]);
    const uint64_t version = ctx.rows.next_owner(to.key_prefix());
    const auto rows_of = [&](sharding::RowKind kind) {
      return RowCopy{sharding::version_prefix(source, kind, from.version),
                     sharding::version_prefix(to.key_prefix(), kind, version)};
    };
    const auto copy = [&](sharding::RowKind kind, const std::set<uint64_t>* chunk_versions = nullptr) {
      const RowCopy prefixes = rows_of(kind);
      copy_rows(call, prefixes.from, prefixes.to, chunk_versions);
    };
    if (from.long_values && !skip_chunk_versions(ctx.rows, source, from.version, to.key_prefix())) call.rows_missing();
    const bool has_streamed_fields =
        from.long_values && try_to_stream_long_values(ctx.rows, from.encoding, rows_of(sharding::RowKind::kElement),
                                                      rows_of(sharding::RowKind::kChunk));
    if (from.long_values && !has_streamed_fields) {
      const std::set<uint64_t> in_use = chunk_versions_in_use(call, source, from);
      copy(sharding::RowKind::kChunk, &in_use);  // before the rows that name them
    }
    if (is_string) copy(sharding::RowKind::kChunk);
    if (from.is_exploded() && !has_streamed_fields) copy(sharding::RowKind::kElement);
    if (from.is_collection() || from.first_due.ms != 0) copy(sharding::RowKind::kCollection);
    mark_key(ctx, to.key_prefix());
    put_u64(row, version);
    payload.remove_prefix(sizeof version);
  }
  to.put_meta(row += payload);
  return call.ok() ? Answered() : call.finish();
}

EvalStatus rename(EvalContext& ctx, Argv argv, bool only_new) {
  const auto done = [&] { return only_new ? answer(ctx, 1) : answer_ok(ctx); };
  Pair pair;
  if (const Answered answered = load_pair(ctx, ctx, argv, false, pair)) return *answered;
  if (!pair.from_found) return fail(ctx, kNoSuchKey);
  if (only_new && pair.to_found) return answer(ctx, 0);
  if (argv[1] == argv[2]) return done();
  if (const Answered answered = copy_key(ctx, ctx.keyspace, argv, pair.from, true)) return *answered;
  KeyAccess from(ctx, argv[1]);
  if (const Answered answered = load_key(ctx, from)) return *answered;
  from.drop();
  notify(ctx, kGenericEvent, "rename_from", argv[1]);
  notify(ctx, kGenericEvent, "rename_to", argv[2]);
  return done();
}

// Goes on with `there` in the database that `text` names, in order to write `key`.
Answered enter_named(EvalContext& there, std::string_view text, std::string_view key, std::string_view command) {
  int64_t database = 0;
  if (!read_integer(there, text, database)) return EvalStatus::kDone;
  if (database != static_cast<int32_t>(database))
    return fail(there, "ERR value is out of range, value must between -2147483648 and 2147483647");
  if (database == 0 && is_behind_rule(there, key)) return std::nullopt;
  const Answered answered = enter_numbered(there, database, command);
  return is_cut_off_by_rule(there, database) ? EvalStatus::kRefused : answered;
}

// A transaction across keyspaces knows only database 0, so it cannot bring a key from another one behind a prefix rule.
Answered admit_target(const EvalContext& from, EvalContext& there, std::string_view key) {
  if (from.database != there.database && is_key_routed_to_other_keyspace(there, key))
    return refuse_transaction(there, "CROSSSLOT a key of another database cannot go behind a prefix rule");
  return admit_write(there, key);
}

Answered parse_copy_options(EvalContext& there, Argv argv, bool& replace) {
  for (size_t i = 3; i < argv.size(); ++i) {
    if (equals_ignoring_case(argv[i], "REPLACE")) {
      replace = true;
    } else if (!equals_ignoring_case(argv[i], "DB") || i + 1 == argv.size()) {
      return fail(there, kSyntaxError);
    } else if (const Answered answered = enter_named(there, argv[++i], argv[2], "COPY")) {
      return answered;
    }
  }
  return std::nullopt;
}

}  // namespace

EvalStatus evaluate_del(EvalContext& ctx, Argv argv) {
  return for_each_key(ctx, argv, false, [](KeyAccess& key) { key.erase(); });
}

EvalStatus evaluate_exists(EvalContext& ctx, Argv argv) {
  return for_each_key(ctx, argv, true, [](KeyAccess&) {});
}

EvalStatus evaluate_type(EvalContext& ctx, Argv argv) {
  KeyAccess key(ctx, argv[1], ctx.slot);
  if (const Answered answered = load_key(ctx, key)) return *answered;
  ctx.reply.status(key.found() ? to_string(key.meta().type()) : "none");
  return EvalStatus::kDone;
}

EvalStatus evaluate_rename(EvalContext& ctx, Argv argv) { return rename(ctx, argv, false); }
EvalStatus evaluate_renamenx(EvalContext& ctx, Argv argv) { return rename(ctx, argv, true); }

EvalStatus evaluate_copy(EvalContext& ctx, Argv argv) {
  bool replace = false;
  EvalContext there = ctx;
  if (const Answered answered = parse_copy_options(there, argv, replace)) return *answered;
  if (argv[1] == argv[2] && there.database == ctx.database) return fail(ctx, kSameObject);
  Pair pair;
  if (const Answered answered = load_pair(ctx, there, argv, true, pair)) return *answered;
  if (!pair.from_found || (pair.to_found && !replace)) return answer(ctx, 0);
  if (const Answered answered = admit_target(ctx, there, argv[2])) return *answered;
  if (const Answered answered = copy_key(there, ctx.keyspace, argv, pair.from)) return *answered;
  notify(there, kGenericEvent, "copy_to", argv[2]);
  return answer(ctx, 1);
}

EvalStatus evaluate_move(EvalContext& ctx, Argv argv) {
  EvalContext there = ctx;
  if (const Answered answered = enter_named(there, argv[2], argv[1], "MOVE")) return *answered;
  if (there.database == ctx.database) return fail(ctx, kSameObject);
  const std::array words{argv[0], argv[1], argv[1]};
  Pair pair;
  if (const Answered answered = load_pair(ctx, there, words, false, pair)) return *answered;
  if (!pair.from_found || pair.to_found) return answer(ctx, 0);
  if (const Answered answered = admit_target(ctx, there, argv[1])) return *answered;
  if (const Answered answered = copy_key(there, ctx.keyspace, words, pair.from)) return *answered;
  KeyAccess from(ctx, argv[1]);
  if (const Answered answered = load_key(ctx, from)) return *answered;
  from.drop();
  notify(ctx, kGenericEvent, "move_from", argv[1]);
  notify(there, kGenericEvent, "move_to", argv[1]);
  return answer(ctx, 1);
}

EvalStatus evaluate_flush(EvalContext& ctx, Argv) {
  ctx.rows.clear_all();
  send_feed_gap(ctx, "flush", true);
  return answer_ok(ctx);
}

}  // namespace cairn::server
