#include "server/commands/transaction.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/memory_budget.h"
#include "server/commands/databases.h"
#include "server/commands/eviction.h"
#include "server/commands/import.h"
#include "server/commands/key_access.h"
#include "server/commands/keys.h"
#include "server/commands/once.h"
#include "server/commands/rows/row_class.h"
#include "server/resp/reply_parser.h"
#include "server/resp/script_error.h"
#include "sharding/key_encoding.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {

constexpr std::string_view kMalformed = "ERR internal error: the transaction could not be read";
// A transaction across ranges may hold so many bytes of writes even if the memory budget is used up.
constexpr size_t kHeldAcrossRangesGranted = size_t{128} << 20;
// In units of a WorkBudget.
constexpr uint64_t kWorkOfCommand = 24;
constexpr uint64_t kWrittenBytesInUnit = 64;

EvalStatus watch(EvalContext& ctx, Argv argv) {
  bool needs_rows = false;
  std::vector<uint64_t> expiries;
  for (const std::string_view user_key : argv.subspan(1)) {
    KeyAccess key(ctx, user_key);  // one that is due goes now, so that it counts as absent later
    needs_rows = key.load() == KeyState::kNeedsRows || needs_rows;
    expiries.push_back(key.meta().due_ms());
  }
  if (needs_rows) return EvalStatus::kNeedsRows;
  ctx.reply.array(expiries.size());
  for (size_t i = 0; i < expiries.size(); ++i) {
    const WatchMark mark{ctx.rows.watch(prefix_of_key(ctx.keyspace, argv[1 + i])), expiries[i], ctx.database,
                         has_databases(ctx) ? ctx.keyspace : KeyspaceId{}};
    ctx.reply.bulk(mark.encode());
  }
  return EvalStatus::kDone;
}

// Whether a watched key was changed, or has become due, which deletes it. Goes on if the rows that this takes are
// there.
Answered find_changes(EvalContext ctx, std::string_view watched, bool& changed) {
  std::vector<std::string_view> words;
  if (!read_words(watched, words) || words.size() % 2 != 0) return fail(ctx, kMalformed);
  bool needs_rows = false;
  for (size_t i = 0; i < words.size(); i += 2) {
    const auto mark = WatchMark::decode(words[i + 1]);
    if (!mark) return fail(ctx, kMalformed);
    if (has_databases(ctx)) {
      if (const Answered answered = enter_database(ctx, mark->database)) return answered;
      changed = changed || ctx.keyspace != mark->rows ||
                (ctx.rows.leader != nullptr && ctx.rows.leader->database_changed_since(mark->database, mark->moment));
    }
    const bool due = mark->expire_ms != 0 && mark->expire_ms <= ctx.rows.now_ms();
    changed = due || ctx.rows.changed_since(prefix_of_key(ctx.keyspace, words[i]), mark->moment) || changed;
    if (due) needs_rows = KeyAccess(ctx, words[i]).load() == KeyState::kNeedsRows || needs_rows;
  }
  if (needs_rows) return EvalStatus::kNeedsRows;
  return std::nullopt;
}

EvalStatus run_command(EvalContext& ctx, std::string_view bytes, ScriptTextsBySha& texts) {
  std::vector<std::string_view> words;
  const CommandSpec* spec = read_words(bytes, words) && !words.empty() ? find_queued_command(words[0]) : nullptr;
  if (spec == nullptr) return fail(ctx, kMalformed);
  if (bars_writes(ctx.rows) && (spec->flags & (kWrite | kRunsScripts)) == kWrite) return fail(ctx, kFollowsImport);
  if (spec->evaluate == nullptr || spec->place == CommandPlace::kEverywhere) {
    const EvaluateFn evaluate = arity_matches(spec->arity, words.size()) ? database_command(*spec) : nullptr;
    return evaluate != nullptr ? evaluate(ctx, words) : fail(ctx, kMalformed);
  }
  if ((spec->flags & kRunsScripts) != 0) fill_in_script_text(words, texts);
  if (const std::string_view error =
          ctx.rows.spanned != nullptr ? ctx.rows.spanned->apply_settings(ctx.rows, *spec, words) : "";
      !error.empty()) {
    ctx.reply.error(error);
    return EvalStatus::kRefused;
  }
  if (const Answered answered = admit(ctx, *spec, words)) return *answered;
  ctx.rows.cache.took_room = ctx.rows.cache.took_room || takes_room(*spec, words);
  std::optional<uint16_t> slot;  // of the first key
  for_each_key(key_positions(*spec), words, [&](std::string_view key) {
    if (!slot) slot = sharding::key_slot(key);
  });
  EvalContext command = ctx;
  command.slot = slot.value_or(ctx.slot);
  command.asking = asks_for_keys(*spec);
  return spec->evaluate(command, words);
}

bool any_takes_room(Argv commands) {
  std::vector<std::string_view> words;
  return std::ranges::any_of(commands, [&](std::string_view bytes) {
    const CommandSpec* spec = read_words(bytes, words) && !words.empty() ? find_queued_command(words[0]) : nullptr;
    return spec != nullptr && takes_room(*spec, words);
  });
}

// `bare`: the replies are no array.
EvalStatus run_commands(EvalContext ctx, std::string_view watched, Argv commands, bool bare) {
  // A token has been looked up by now, so a write that has run before is not told that it was refused.
  if (ctx.rows.cache.full && any_takes_room(commands)) {
    ctx.reply.error(std::string(bare ? "" : "EXECABORT Transaction discarded because of: ").append(kOutOfMemory));
    return EvalStatus::kRefused;
  }
  // The exception for scripts that finish does not extend to the other commands of their transaction.
  if (ctx.rows.cache.may_finish && any_takes_room(commands)) {
    ctx.reply.error(error_for(ctx.rows.cache.storage_refusal));
    return EvalStatus::kRefused;
  }
  bool changed = false;
  if (const Answered answered = find_changes(ctx, watched, changed)) return *answered;
  if (changed) {
    ctx.reply.null_array();
    return EvalStatus::kDone;
  }
  const size_t start = ctx.reply.size();
  const auto before = ctx.rows.written();
  bool needs_rows = false;
  if (!bare) ctx.reply.array(commands.size());
  ctx.rows.work.allow_arguments(commands.size() + 2);
  ScriptTextsBySha texts;
  size_t charged = before.bytes;
  for (const std::string_view command : commands) {
    const size_t own_start = ctx.reply.size(), written = ctx.rows.written().bytes;
    if (!ctx.rows.work.spend(kWorkOfCommand + (written - std::exchange(charged, written)) / kWrittenBytesInUnit))
      return EvalStatus::kNeedsRows;
    const EvalStatus status = run_command(ctx, command, texts);
    if (!bare) remove_script_mark(ctx.reply.buffer(), own_start);
    const std::string excess = end_inner_command(ctx.rows, before);
    needs_rows = status == EvalStatus::kNeedsRows || ctx.rows.work.exceeded() || needs_rows;
    if (needs_rows) {
      ctx.reply.rollback(start);  // the rest is of no use but for the rows that it asks for
    } else if (status == EvalStatus::kRefused) {
      ctx.reply.buffer().erase(start, own_start - start);  // the command's error answers the whole transaction
      return status;
    } else if (!ctx.reply.has_room(0)) {
      return refuse_long_reply(ctx, start);
    }
    if (excess.empty()) continue;
    if (needs_rows) break;
    ctx.reply.rollback(start);
    ctx.reply.error("EXECABORT Transaction discarded because its effects take " + excess + "; nothing was changed");
    return EvalStatus::kRefused;
  }
  return needs_rows ? EvalStatus::kNeedsRows : EvalStatus::kDone;
}

bool contains_error(std::string_view reply) {
  for (ReplyHead head; read_reply_head(reply, head) == ReplyState::kComplete; reply.remove_prefix(head.bytes)) {
    if (head.type == '-') return true;
  }
  return false;
}

// A command that fails, also for only one of its items, changes nothing and leaves the offset of its slot as it was.
EvalStatus run_imported(EvalContext& ctx, const ImportStep& step, Argv command) {
  if (const Answered answered = take_step(ctx, step)) return *answered;
  const size_t start = ctx.reply.size();
  const EvalStatus status = run_commands(ctx, {}, command, true);
  const bool failed = contains_error(std::string_view(ctx.reply.buffer()).substr(start));
  return status == EvalStatus::kDone && failed ? EvalStatus::kRefused : status;
}

// On a full disk, a deletion may store a short reply under its token. A long reply, or that of a command that has
// changed nothing, counts as data that a script adds after a deletion. Otherwise tokens could use up the reserve.
bool has_room_for_token(RowView& rows, size_t reply_bytes, size_t rows_written) {
  constexpr size_t kShortReplyBytes = 256;
  if (reply_bytes <= kShortReplyBytes && (rows_written > 0 || rows.across_ranges)) return true;
  if (rows.across_ranges) rows.cache.took_room = true;
  return rows.cache.storage_refusal == StorageRefusal::kNone || rows.cache.may_finish;
}

EvalStatus exec(EvalContext& ctx, Argv argv) {
  if (argv.size() < 2) return fail(ctx, kMalformed);
  const std::string_view watched = argv[1];
  if (const auto step = argv.size() >= 4 ? ImportStep::decode(argv[2]) : std::nullopt) {
    if (argv.size() == 4) return run_imported(ctx, *step, argv.subspan(3));
    if (const Answered answered = take_step(ctx, *step)) return *answered;
    argv = argv.subspan(1);  // What follows the step stands where it would without one.
  }
  const std::optional<Token> token = token_of_exec(argv);
  if (!token) return run_commands(ctx, watched, argv.subspan(2), false);
  if (const Answered answered = recall(ctx, *token)) return *answered;
  const size_t start = ctx.reply.size();
  const auto before = ctx.rows.written();
  const EvalStatus status = run_commands(ctx, watched, argv.subspan(3), token->bare);
  if (status != EvalStatus::kDone || !token->kept) return status;
  if (has_room_for_token(ctx.rows, ctx.reply.size() - start, ctx.rows.written().since(before).count))
    return remember(ctx, *token, start);
  ctx.reply.rollback(start);
  ctx.reply.error(error_for(ctx.rows.cache.storage_refusal));
  return EvalStatus::kRefused;
}

}  // namespace

std::string end_inner_command(RowView& rows, RowView::Effects start) {
  rows.end_command();
  const auto beyond = [](RowView::Effects most) {
    return fmt::format("more than {} bytes or {} rows", most.bytes, most.count);
  };
  if (rows.held_bytes() > kHeldBytesMax) return fmt::format("more than {} bytes of memory", kHeldBytesMax);
  if (rows.bulk != nullptr) return rows.bulk->leaves_at_most(own_entry_max(rows)) ? "" : beyond(own_entry_max(rows));
  // Across ranges each range gets an entry of its own, which is checked before the commit.
  const bool fits = rows.across_ranges ? rows.held_bytes() <= kHeldAcrossRangesGranted ||
                                             MemoryBudget::or_unlimited(rows.memory).left() > 0
                                       : rows.written().since(start).within(shared_entry_max(rows));
  if (fits || !rows.work.expect(WorkBudget::kBackground)) return {};
  return rows.across_ranges ? "more than the node's memory.budget has room for" : beyond(shared_entry_max(rows));
}

std::string WatchMark::encode() const {
  std::string out;
  for (const uint64_t part : {moment.range, moment.term, moment.leadership, moment.number, expire_ms}) {
    put_varint(out, part);
  }
  if (database == 0 && rows.value == 0) return out;
  put_u8(out, database);
  put_u32(out, rows.value);
  return out;
}

std::optional<WatchMark> WatchMark::decode(std::string_view bytes) {
  Decoder in(bytes);
  WatchMark mark;
  for (uint64_t* part :
       {&mark.moment.range, &mark.moment.term, &mark.moment.leadership, &mark.moment.number, &mark.expire_ms}) {
    *part = in.varint();
  }
  if (!in.at_end()) {
    mark.database = in.u8();
    mark.rows.value = in.u32();
  }
  if (!in.ok() || !in.at_end() || mark.database >= kDatabases) return std::nullopt;
  return mark;
}

const CommandSpec& exec_command(uint64_t flags) {
  if ((flags & (kRunsScripts | kSendsMessages)) != 0) return kExecScriptingCommand;
  if ((flags & kWrite) == 0) return kExecReadingCommand;
  return (flags & kDenyOom) == 0 ? kExecDeletingCommand : kExecCommand;
}

const CommandSpec kWatchCommand = internal_command("\x01WATCH", -2, kReadOnly, &watch, true);
const CommandSpec kExecCommand = internal_command("\001EXEC", -2, kWrite | kDenyOom | kCarriesTransaction, &exec);
const CommandSpec kExecDeletingCommand = internal_command("\001EXECDEL", -2, kWrite | kCarriesTransaction, &exec);
const CommandSpec kExecScriptingCommand =
    internal_command("\001EXECLUA", -2, kWrite | kDenyOom | kRunsScripts | kSendsMessages | kCarriesTransaction, &exec);
const CommandSpec kExecReadingCommand = internal_command("\001EXECGET", -2, kReadOnly | kCarriesTransaction, &exec);

}  // namespace cairn::server
