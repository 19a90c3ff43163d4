#include "server/commands/scripting/keyless_commands.h"

#include "base/version.h"
#include "server/commands/databases.h"
#include "server/commands/generic/scan.h"
#include "server/commands/inner_commands.h"
#include "server/commands/key_access.h"
#include "server/resp/reply_parser.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {

// The keys of the range, a page at a time.
class KeyPages {
 public:
  KeyPages(EvalContext& ctx, uint64_t cursor, const ScanOptions& options) : ctx_(ctx), options_(options) {
    this->cursor = std::min(cursor, kScanCursorEnd - 1);
  }

  // False: the script has to leave the loop. Pages from the disk would grow old, for nobody holds their keys.
  bool read(uint64_t count) {
    std::string text;
    RespWriter page(text, 2);
    const std::string from = std::to_string(cursor), most = std::to_string(std::min(count, kScanPageKeysMax));
    const std::string_view type = options_.type == "" ? "none" : options_.type.value_or("");
    const std::string_view argv[] = {kScanRangeCommand.name, from, most, options_.pattern.value_or("*"), type};
    EvalContext inner{ctx_.rows, page, ctx_.keyspace, static_cast<uint16_t>(cursor >> 32)};
    if (kScanRangeCommand.evaluate(inner, Argv(argv)) != EvalStatus::kDone) {
      ctx_.rows.work.expect(WorkBudget::kBackground);
      return false;
    }
    std::string_view rest = text;
    ReplyHead heads[4];  // the whole, keys looked at, cursor, keys
    for (ReplyHead& head : heads) {
      if (read_reply_head(rest, head) == ReplyState::kComplete) rest.remove_prefix(head.bytes);
    }
    cursor = 0;
    (void)parse_scan_cursor(heads[2].text, cursor);
    looked_at += static_cast<uint64_t>(heads[1].number);
    found += heads[3].children;
    keys += rest;
    return ctx_.rows.work.spend(WorkBudget::kSeek + 2 * static_cast<uint64_t>(heads[1].number));
  }

  uint64_t cursor = 0;  // 0: the end
  uint64_t looked_at = 0, found = 0;
  std::string keys;  // as bulk strings

 private:
  EvalContext& ctx_;
  const ScanOptions& options_;
};

EvalStatus list_keys(EvalContext& ctx, const CommandSpec& spec, Argv argv) {
  if (const std::string_view error = scan_error(spec, argv); !error.empty()) return fail(ctx, error);
  ScanOptions options{.count = ~uint64_t{0}, .pattern = {}, .type = {}, .slot = {}};
  uint64_t cursor = 0;
  if (spec.form == CommandForm::kKeys) options.pattern = argv[1];
  if (spec.form == CommandForm::kScan) {
    (void)parse_scan_cursor(argv[1], cursor);
    (void)parse_scan_options(argv.subspan(2), true, options = {});
  }
  KeyPages pages(ctx, cursor, options);
  do {
    if (!pages.read(options.count - pages.looked_at)) return EvalStatus::kNeedsRows;
    if (spec.form == CommandForm::kKeyCount) pages.keys.clear();
    if (!ctx.reply.has_room(pages.keys.size())) return refuse_long_reply(ctx);
  } while (pages.cursor != 0 && pages.looked_at < options.count);
  if (spec.form == CommandForm::kKeyCount) return answer(ctx, static_cast<int64_t>(pages.found));
  if (spec.form == CommandForm::kScan) {
    ctx.reply.array(2);
    ctx.reply.bulk(std::to_string(pages.cursor));
  }
  ctx.reply.array(pages.found);
  ctx.reply.raw(pages.keys);
  return EvalStatus::kDone;
}

// The first key behind a random position, or else the first one of all.
EvalStatus random_key(EvalContext& ctx) {
  const ScanOptions all;
  for (const uint64_t start : {ctx.rows.random() % kScanCursorEnd, uint64_t{0}}) {
    KeyPages pages(ctx, start, all);
    do {
      if (!pages.read(all.count)) return EvalStatus::kNeedsRows;
    } while (pages.found == 0 && pages.cursor != 0);
    if (ReplyHead key; read_reply_head(pages.keys, key) == ReplyState::kComplete) return answer(ctx, key.text);
  }
  return answer(ctx, std::nullopt);
}

void write_time(EvalContext& ctx) {
  const uint64_t us = ctx.rows.script_time_us();
  ctx.reply.array(2);
  ctx.reply.bulk(std::to_string(us / 1'000'000));
  ctx.reply.bulk(std::to_string(us % 1'000'000));
}

EvalStatus count_database(EvalContext& ctx, Argv argv) { return list_keys(ctx, *find_command("DBSIZE"), argv); }

}  // namespace

const CommandSpec kCountDatabaseCommand = internal_command("\x01KEYCOUNT", 1, kReadOnly | kWorksLong, &count_database);

EvalStatus evaluate_keyless(EvalContext& ctx, const CommandSpec& spec, Argv argv, bool whole) {
  const std::string_view name = spec.name;
  const CommandForm form = spec.form;
  const auto is = [&](std::string_view container, std::string_view subcommand) {
    return name == container && equals_ignoring_case(argv[1], subcommand);
  };
  if (form == CommandForm::kKeys || form == CommandForm::kScan || form == CommandForm::kKeyCount ||
      form == CommandForm::kRandomKey) {
    if (!whole)
      return fail(ctx, "ERR " + std::string(name) + " concerns all ranges: a script needs `cluster.sharding: whole`");
    ctx.rows.crossed_slots = true;
    return form == CommandForm::kRandomKey ? random_key(ctx) : list_keys(ctx, spec, argv);
  }
  if (is("MEMORY", "USAGE")) return kMemoryUsageCommand.evaluate(ctx, argv.subspan(1, 2));
  if (is("CLUSTER", "KEYSLOT")) return answer(ctx, sharding::key_slot(argv[2]));
  if (name == "SELECT") return evaluate_select(ctx, argv);
  if (name == "TIME") {
    write_time(ctx);
  } else if (name == "PING" && argv.size() > 2) {
    ctx.reply.error("ERR wrong number of arguments for 'ping' command");
  } else if (name == "PING" || name == "ECHO") {
    argv.size() == 1 ? ctx.reply.status("PONG") : ctx.reply.bulk(argv[1]);
  } else if (name == "INFO") {  // scripts ask it for the version
    ctx.reply.verbatim("# Server\r\nredis_version:" + std::string(kRedisVersion) +
                       "\r\nredis_mode:" + (whole && !ctx.rows.has_all_keys ? "standalone" : "cluster") + "\r\n");
  } else {
    ctx.reply.error("ERR " + std::string(name) + " cannot run in a script here: send it as a command of its own");
  }
  return EvalStatus::kDone;
}

}  // namespace cairn::server
