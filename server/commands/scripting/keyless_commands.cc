#include "server/commands/scripting/keyless_commands.h"

#include <algorithm>
#include "server/commands/blocking/wait_request.h"
#include "server/commands/databases.h"
#include "server/commands/generic/ordered_page.h"
#include "server/commands/generic/rule_databases.h"
#include "server/commands/generic/scan.h"
#include "server/commands/info/command_info.h"
#include "server/commands/inner_commands.h"
#include "server/commands/key_access.h"
#include "server/commands/keyspaces/database_zero.h"
#include "server/commands/messages/publish.h"
#include "server/commands/messages/subscriber_counts.h"
#include "server/resp/number.h"
#include "sharding/key_encoding.h"
#include "sharding/range_descriptor.h"
#include "sharding/slot.h"
#include "storage/rows/row_page.h"

namespace cairn::server {
namespace {

constexpr uint64_t kEveryKeyCount = UINT64_MAX;

// Walks over the keys of the keyspace in the order of their rows, a page at a time.
class KeyWalk {
 public:
  KeyWalk(EvalContext& ctx, KeyspaceId keyspace, uint64_t cursor, const ScanOptions& options)
      : ctx_(ctx), options_(options), page_(page_of_meta_rows(keyspace, row_before_cursor(keyspace, cursor), 0)) {
    if (!is_ordered(keyspace) || !options.pattern) return;
    // The other keys cannot match, and their ranges need not be locked.
    const KeyInterval matching = interval_of_pattern(*options.pattern);
    if (!matching.start.empty()) page_.start_after = sharding::key_bound(keyspace, matching.start);
    if (matching.end) page_.bound = sharding::key_bound(keyspace, *matching.end);
  }

  // Calls `take(key)` for each key that is shown. The walk ends when that returns false, or at the first position
  // behind `count` keys. False: rows are missing, or the script has to move to a background thread.
  template <class Take>
  bool run(uint64_t count, Take take) {
    uint64_t looked_at = 0, position = cursor_of_row(page_.start_after);
    bool more = true;
    std::string key;
    const auto visit = [&](std::string_view row_key, std::string_view value) {
      if (std::exchange(position, cursor_of_row(row_key)) != position && looked_at >= count) {
        next_cursor_ = position;
        return more = false;
      }
      ++looked_at;
      return more = !is_shown(ctx_, options_, row_key, value, key) || take(key);
    };
    for (RowView::PageEnd end;; page_.start_after = std::move(end.reached)) {
      const uint64_t before = looked_at;
      page_.rows_max = looked_at > count ? kScanPageKeysMax : std::min(count - looked_at, kScanPageKeysMax - 1) + 1;
      end = {};
      const RowState state = ctx_.rows.across_ranges ? ctx_.rows.remote->page_of_keys(
                                                           page_, options_.pattern.value_or("*"), std::ref(visit), end)
                                                     : ctx_.rows.page(page_, std::ref(visit), end);
      // On a leader, pages fetched from disk could become stale, because their keys are not locked.
      if (state != RowState::kFound) {
        ctx_.rows.work.expect(WorkBudget::kBackground);
        return false;
      }
      if (!ctx_.rows.work.spend(WorkBudget::kSeek + 2 * (looked_at - before))) return false;
      if (!more || end.complete || !page_.reaches(end.reached)) break;
      // A page that ends at a key was full, also if the view has left out what does not match.
      if (is_row_of_key(end.reached)) looked_at = std::max(looked_at, before + page_.rows_max);
      if (looked_at < count || cursor_of_row(end.reached) == position) continue;
      next_cursor_ = cursor_of_row(end.reached);
      break;
    }
    return true;
  }
  uint64_t next_cursor() const { return next_cursor_; }  // 0: the walk has come to the end

 private:
  EvalContext& ctx_;
  const ScanOptions& options_;
  storage::RowPage page_;
  uint64_t next_cursor_ = 0;
};

// The keys that a script lists: those of one keyspace, or with `database` those of database 0.
struct ListedKeys {
  std::vector<KeyspaceId> keyspaces;
  const DatabaseZero* database = nullptr;

  bool shows(KeyspaceId keyspace, std::string_view key) const {
    return database == nullptr || database->shows(keyspace, key);
  }
};

// Calls `take(key)` for the keys from `cursor` on, and sets `cursor` to where the next SCAN continues. False: rows are
// missing. A script cannot keep a position under a drawn cursor. So its SCAN never ends among the keys of one tag, and
// returns all keys of an ordered keyspace at once. Given such a cursor, it begins early enough to miss no key.
template <class Take>
bool walk_one_keyspace(EvalContext& ctx, const ScanOptions& options, uint64_t& cursor, Take take) {
  KeyWalk walk(ctx, ctx.keyspace, position_of_cursor(ctx.keyspace, ctx.rows.level, cursor), options);
  if (!walk.run(is_ordered(ctx.keyspace) ? kEveryKeyCount : options.count, take)) return false;
  cursor = cursor_at_position(ctx.keyspace, ctx.rows.level, walk.next_cursor());
  return true;
}

// The same for database 0. A page ends where the first of the keyspaces with positions has given enough keys, and the
// last page brings all keys of the others.
template <class Take>
bool walk_database_zero(EvalContext& ctx, const ListedKeys& listed, const ScanOptions& options, uint64_t& cursor,
                        Take take) {
  const uint64_t stamp = stamp_of_cursors(listed.keyspaces, listed.database->switches);
  const uint64_t start = position_of_stamped_cursor(cursor, stamp);
  uint64_t end = kScanCursorEnd;
  std::vector<std::string> page;
  for (const KeyspaceId keyspace : listed.keyspaces) {
    if (!has_positions(keyspace)) continue;
    KeyWalk walk(ctx, keyspace, start, options);
    const auto collect = [&](std::string_view key) {
      if (!listed.shows(keyspace, key)) return true;
      if (options.count == kEveryKeyCount) return take(key);
      page.emplace_back(key);
      return true;
    };
    if (!walk.run(options.count, collect)) return false;
    if (walk.next_cursor() != 0) end = std::min(end, walk.next_cursor());
  }
  for (const std::string& key : page) {
    if (position_of_key(key) < end) (void)take(key);
  }
  cursor = end < kScanCursorEnd ? stamped_cursor(end, stamp) : 0;
  return cursor != 0 || std::ranges::all_of(listed.keyspaces, [&](KeyspaceId keyspace) {
           const auto take_shown = [&](std::string_view key) { return !listed.shows(keyspace, key) || take(key); };
           return has_positions(keyspace) || KeyWalk(ctx, keyspace, 0, options).run(kEveryKeyCount, take_shown);
         });
}

EvalStatus evaluate_keys_scan_or_dbsize(EvalContext& ctx, const CommandSpec& spec, Argv argv,
                                        const ListedKeys& listed) {
  if (const std::string_view error = scan_error(spec, argv); !error.empty()) return fail(ctx, error);
  ScanOptions options{.count = kEveryKeyCount, .pattern = {}, .type = {}, .slot = {}};
  uint64_t cursor = 0;
  if (spec.form == CommandForm::kKeys) options.pattern = argv[1];
  if (spec.form == CommandForm::kScan) {
    (void)parse_scan_cursor(argv[1], cursor);
    (void)parse_scan_options(argv.subspan(2), true, options = {});
  }
  std::string keys;
  RespWriter writer(keys, 2);
  uint64_t found = 0;
  const auto take = [&](std::string_view key) {
    ++found;
    if (spec.form != CommandForm::kKeyCount) writer.bulk(key);
    return ctx.reply.has_room(keys.size());
  };
  const bool has_rows = listed.database != nullptr ? walk_database_zero(ctx, listed, options, cursor, take)
                                                   : walk_one_keyspace(ctx, options, cursor, take);
  if (!has_rows) return EvalStatus::kNeedsRows;
  if (!ctx.reply.has_room(keys.size())) return refuse_long_reply(ctx);
  if (spec.form == CommandForm::kKeyCount) return answer(ctx, static_cast<int64_t>(found));
  if (spec.form == CommandForm::kScan) {
    ctx.reply.array(2);
    ctx.reply.bulk(std::to_string(cursor));
  }
  ctx.reply.array(found);
  ctx.reply.raw(keys);
  return EvalStatus::kDone;
}

// Returns the first key after a random position, wrapping around at the end. If many keys share a position, it picks
// one at random from a page of them.
EvalStatus reply_with_random_key(EvalContext& ctx, ListedKeys listed) {
  const ScanOptions all;
  if (std::vector<KeyspaceId>& order = listed.keyspaces; order.size() > 1)
    std::ranges::rotate(order, order.begin() + static_cast<ptrdiff_t>(ctx.rows.random() % order.size()));
  for (const KeyspaceId keyspace : listed.keyspaces) {
    const size_t choices = has_positions(keyspace) ? 1 : kScanPageKeysMax;
    std::vector<std::string> keys;
    const auto take = [&](std::string_view key) {
      if (listed.shows(keyspace, key)) keys.emplace_back(key);
      return keys.size() < choices;
    };
    for (const uint64_t start : {ctx.rows.random() % kScanCursorEnd, uint64_t{0}}) {
      // A small count keeps the pages small, and each walk continues where the last one has ended.
      uint64_t cursor = start;
      do {
        KeyWalk walk(ctx, keyspace, cursor, all);
        if (!walk.run(is_ordered(keyspace) ? kEveryKeyCount : all.count, take)) return EvalStatus::kNeedsRows;
        cursor = walk.next_cursor();
      } while (keys.empty() && cursor != 0);
      if (!keys.empty()) return answer(ctx, keys[ctx.rows.random() % keys.size()]);
    }
  }
  return answer(ctx, std::nullopt);
}

EvalStatus answer_listing(EvalContext& ctx, const CommandSpec& spec, Argv argv, const ListedKeys& listed) {
  ctx.rows.crossed_slots = true;
  return spec.form == CommandForm::kRandomKey ? reply_with_random_key(ctx, listed)
                                              : evaluate_keys_scan_or_dbsize(ctx, spec, argv, listed);
}

void reply_with_script_time(EvalContext& ctx) {
  const uint64_t us = ctx.rows.script_time_us();
  ctx.reply.array(2);
  ctx.reply.bulk(std::to_string(us / 1'000'000));
  ctx.reply.bulk(std::to_string(us % 1'000'000));
}

EvalStatus evaluate_pubsub(EvalContext& ctx, Argv argv) {
  const SubscriberCounts nobody;
  const size_t examined =
      answer_pubsub_subcommand(ctx.rows.audience != nullptr ? *ctx.rows.audience : nobody, argv, ctx.reply);
  return ctx.rows.work.spend(examined) ? EvalStatus::kDone : EvalStatus::kNeedsRows;
}

void reply_with_command_table(const Invocation& command, RespWriter& reply) {
  const std::string_view subcommand = command.subcommand != nullptr ? command.subcommand->name : "";
  subcommand == "HELP" ? answer_help(*command.spec, reply) : answer_command(subcommand, command.argv, reply);
}

// The figures are those of the node that runs the script.
EvalStatus evaluate_info(EvalContext& ctx, Argv argv, bool is_standalone) {
  const RowView& rows = ctx.rows;
  InfoReport report = rows.captured_info;
  // Collecting all figures takes longer than most scripts, and some scripts ask INFO for the version in each call.
  const bool counts_keys = argv.size() > 1 && equals_ignoring_case(argv[1], "KEYSPACE");
  if (!report && rows.server != nullptr && rows.server->capture_info) {
    report = rows.server->capture_info(rows.range != nullptr ? rows.range->keyspace_id : ctx.keyspace,
                                       counts_keys ? 0 : 100 * kMillisecond);
  }
  if (!report) return fail(ctx, "ERR INFO cannot run in a script here: send it as a command of its own");
  ctx.reply.verbatim(report(argv.subspan(1), is_standalone));
  return EvalStatus::kDone;
}

// A script cannot wait, and its writes reach no replica and no disk before it has ended.
EvalStatus evaluate_wait(EvalContext& ctx, Argv argv) {
  CopyRequest request;
  if (const std::string_view error = request.parse(argv); !error.empty()) return fail(ctx, error);
  request.answer(0, ctx.reply, false);
  return EvalStatus::kDone;
}

EvalStatus select_in_script(EvalContext& ctx, Argv argv) {
  int64_t database = 0;
  const EvalStatus status = evaluate_select(ctx, argv);
  return parse_integer(argv[1], database) && is_cut_off_by_rule(ctx, database) ? EvalStatus::kRefused : status;
}

EvalStatus evaluate_database_size(EvalContext& ctx, Argv argv) {
  return evaluate_keys_scan_or_dbsize(ctx, *find_command("DBSIZE"), argv, {{ctx.keyspace}});
}

}  // namespace

const CommandSpec kCountDatabaseCommand =
    internal_command("\x01KEYCOUNT", -1, kReadOnly | kWorksLong, &evaluate_database_size);

bool lists_keys(const CommandSpec& spec) {
  const CommandForm form = spec.form;
  return form == CommandForm::kKeys || form == CommandForm::kScan || form == CommandForm::kKeyCount ||
         form == CommandForm::kRandomKey;
}

std::string_view pattern_of_listing(const CommandSpec& spec, Argv argv) {
  ScanOptions options;
  uint64_t cursor = 0;
  if (spec.form == CommandForm::kKeys) return argv[1];
  if (spec.form == CommandForm::kScan) (void)parse_scan_options(argv.subspan(2), true, options);
  if (spec.form == CommandForm::kClusterScan) (void)parse_cluster_scan(argv, cursor, options);
  return options.pattern.value_or("*");
}

EvalStatus evaluate_listing(EvalContext& ctx, const CommandSpec& spec, Argv argv, const DatabaseZero& database) {
  const ListedKeys listed{database.keyspaces_of_pattern(pattern_of_listing(spec, argv)), &database};
  const auto lacks_leader = [&](KeyspaceId keyspace) { return !database.has_leader(keyspace); };
  return std::ranges::any_of(listed.keyspaces, lacks_leader) ? refuse_transaction(ctx, kKeysWithoutLeader)
                                                             : answer_listing(ctx, spec, argv, listed);
}

std::string_view memory_usage_error(Argv argv) {
  for (size_t i = 3; i < argv.size(); i += 2) {
    int64_t samples = 0;
    if (!equals_ignoring_case(argv[i], "SAMPLES") || i + 1 == argv.size()) return kSyntaxError;
    if (!parse_integer(argv[i + 1], samples)) return kNotAnInteger;
    if (samples < 0) return kSyntaxError;
  }
  return {};
}

EvalStatus evaluate_keyless(EvalContext& ctx, const CommandSpec& spec, Argv argv, bool whole) {
  const std::string_view name = spec.name;
  const auto is = [&](std::string_view container, std::string_view subcommand) {
    return name == container && equals_ignoring_case(argv[1], subcommand);
  };
  if (lists_keys(spec)) return answer_listing(ctx, spec, argv, {{ctx.keyspace}});
  if (is("MEMORY", "USAGE")) {
    const std::string_view error = memory_usage_error(argv);
    return error.empty() ? kMemoryUsageCommand.evaluate(ctx, argv.subspan(1, 2)) : fail(ctx, error);
  }
  if (name == "PUBSUB") return evaluate_pubsub(ctx, argv);
  if (is("CLUSTER", "KEYSLOT")) return answer(ctx, sharding::key_slot(argv[2]));
  if (name == "SELECT") return select_in_script(ctx, argv);
  if (name == "INFO") return evaluate_info(ctx, argv, whole && !ctx.rows.has_all_keys);
  if (spec.session == SessionCommand::kWait) return evaluate_wait(ctx, argv);
  if (name == "TIME") {
    reply_with_script_time(ctx);
  } else if (name == "COMMAND") {
    reply_with_command_table(look_up(argv), ctx.reply);
  } else if (name == "PING" && argv.size() > 2) {
    ctx.reply.error("ERR wrong number of arguments for 'ping' command");
  } else if (name == "PING" || name == "ECHO") {
    argv.size() == 1 ? ctx.reply.status("PONG") : ctx.reply.bulk(argv[1]);
  } else {
    ctx.reply.error("ERR " + std::string(name) + " cannot run in a script here: send it as a command of its own");
  }
  return EvalStatus::kDone;
}

}  // namespace cairn::server
