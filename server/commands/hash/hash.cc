// Hashes: small ones inline in the meta row, larger ones as element rows (row_format.h).
#include <cmath>

#include "server/commands/arguments.h"
#include "server/commands/field_expiries.h"
#include "server/commands/hash/hash_access.h"
#include "server/commands/hash/hash_commands.h"

namespace cairn::server {
namespace {

using Value = std::optional<std::string_view>;

Answered load_hash_to_read(EvalContext& ctx, KeyAccess& key, Argv names) {
  return go_on_with_hash(ctx, key, key.load_to_read_fields(names));
}

Answered load_value(EvalContext& ctx, KeyAccess& key, std::string_view name, Value& text) {
  if (const Answered answered = load_hash(ctx, key)) return answered;
  return find_text(ctx, key, name, text);
}

// Goes on with the number of its bytes, or none.
Answered find_size(EvalContext& ctx, KeyAccess& key, std::string_view name, std::optional<uint64_t>& size) {
  std::optional<ElementValue> value;
  const Answered answered = find_value(ctx, key, name, value);
  if (value) size = value->size();
  return answered;
}

Answered count_fields(EvalContext& ctx, const KeyAccess& key, uint64_t& count) {
  count = key.meta().count;
  if (!key.found() || key.exploded()) return std::nullopt;
  Fields& fields = fields_scratch();
  const Answered answered = inline_fields(ctx, key, fields);
  count = fields.size();
  return answered;
}

// ---- changes ----

// `command` answers the number of new fields, or OK.
EvalStatus set_pairs(EvalContext& ctx, Argv argv, std::string_view command, bool count) {
  if (argv.size() % 2 != 0) {
    return fail(ctx, "ERR wrong number of arguments for '" + std::string(command) + "' command");
  }
  KeyAccess key(ctx, argv[1], ctx.slot);
  if (const Answered answered = load_hash(ctx, key)) return *answered;
  int64_t added = 0;
  if (const Answered answered = set_fields(ctx, key, argv.subspan(2), added)) return *answered;
  notify(ctx, kHashEvent, "hset", argv[1]);
  return count ? answer(ctx, added) : answer_ok(ctx);
}

// Of a loaded hash or absent key.
Answered set_field(EvalContext& ctx, KeyAccess& key, std::string_view name, std::string_view value,
                   std::string_view event) {
  const std::string_view pair[] = {name, value};
  int64_t added = 0;
  const Answered answered = set_fields(ctx, key, pair, added, {.keep_expiries = true});
  if (!answered) notify(ctx, kHashEvent, event, key.user_key());
  return answered;
}

// ---- HGETALL, HKEYS, HVALS ----

EvalStatus list_fields(EvalContext& ctx, Argv argv, bool names, bool values) {
  KeyAccess key(ctx, argv[1], ctx.slot);
  if (const Answered answered = load_hash(ctx, key)) return *answered;
  const auto begin = [&](size_t count) { names&& values ? ctx.reply.map(count) : ctx.reply.array(count); };
  const auto write = [&](std::string_view name, std::string_view value) {
    if (names) ctx.reply.bulk(name);
    if (values) ctx.reply.bulk(value);
  };
  const size_t start = ctx.reply.size();
  const Answered answered = visit_fields(ctx, key, values ? Values::kRead : Values::kSkip, begin, write);
  if (answered) return *answered;
  return ctx.reply.has_room(0) ? EvalStatus::kDone : refuse_long_reply(ctx, start);
}

}  // namespace

EvalStatus evaluate_hset(EvalContext& ctx, Argv argv) { return set_pairs(ctx, argv, "hset", true); }
EvalStatus evaluate_hmset(EvalContext& ctx, Argv argv) { return set_pairs(ctx, argv, "hmset", false); }

EvalStatus evaluate_hsetnx(EvalContext& ctx, Argv argv) {
  KeyAccess key(ctx, argv[1], ctx.slot);
  std::optional<uint64_t> size;
  if (const Answered answered = load_hash(ctx, key)) return *answered;
  if (const Answered answered = find_size(ctx, key, argv[2], size)) return *answered;
  if (size) return answer(ctx, 0);
  if (const Answered answered = set_field(ctx, key, argv[2], argv[3], "hset")) return *answered;
  return answer(ctx, 1);
}

EvalStatus evaluate_hincrby(EvalContext& ctx, Argv argv) {
  int64_t delta = 0, number = 0;
  if (!read_integer(ctx, argv[3], delta)) return EvalStatus::kDone;
  KeyAccess key(ctx, argv[1], ctx.slot);
  Value value;
  if (const Answered answered = load_value(ctx, key, argv[2], value)) return *answered;
  if (value && !read_integer(ctx, *value, number, "ERR hash value is not an integer")) return EvalStatus::kDone;
  if (__builtin_add_overflow(number, delta, &number)) return fail(ctx, kWouldOverflow);
  if (const Answered answered = set_field(ctx, key, argv[2], std::to_string(number), "hincrby")) return *answered;
  return answer(ctx, number);
}

EvalStatus evaluate_hincrbyfloat(EvalContext& ctx, Argv argv) {
  long double delta = 0, number = 0;
  if (!parse_float(argv[3], delta)) return fail(ctx, kNotAFloat);
  if (!std::isfinite(delta)) return fail(ctx, "ERR value is NaN or Infinity");
  KeyAccess key(ctx, argv[1], ctx.slot);
  Value value;
  if (const Answered answered = load_value(ctx, key, argv[2], value)) return *answered;
  if (value && !parse_float(*value, number)) return fail(ctx, "ERR hash value is not a float");
  number += delta;
  if (!std::isfinite(number)) return fail(ctx, kWouldBeInfinite);
  const std::string text = format_float(number);
  if (const Answered answered = set_field(ctx, key, argv[2], text, "hincrbyfloat")) return *answered;
  return answer(ctx, std::string_view(text));
}

EvalStatus evaluate_hget(EvalContext& ctx, Argv argv) {
  KeyAccess key(ctx, argv[1], ctx.slot);
  Value value;
  if (const Answered answered = load_hash_to_read(ctx, key, argv.subspan(2))) return *answered;
  if (const Answered answered = find_text(ctx, key, argv[2], value)) return *answered;
  return answer(ctx, value);
}

EvalStatus evaluate_hexists(EvalContext& ctx, Argv argv) {
  KeyAccess key(ctx, argv[1], ctx.slot);
  std::optional<uint64_t> size;
  if (const Answered answered = load_hash_to_read(ctx, key, argv.subspan(2))) return *answered;
  if (const Answered answered = find_size(ctx, key, argv[2], size)) return *answered;
  return answer(ctx, size ? 1 : 0);
}

EvalStatus evaluate_hstrlen(EvalContext& ctx, Argv argv) {
  KeyAccess key(ctx, argv[1], ctx.slot);
  std::optional<uint64_t> size;
  if (const Answered answered = load_hash_to_read(ctx, key, argv.subspan(2))) return *answered;
  if (const Answered answered = find_size(ctx, key, argv[2], size)) return *answered;
  return answer(ctx, static_cast<int64_t>(size.value_or(0)));
}

EvalStatus evaluate_hmget(EvalContext& ctx, Argv argv) {
  KeyAccess key(ctx, argv[1], ctx.slot);
  if (const Answered answered = load_hash_to_read(ctx, key, argv.subspan(2))) return *answered;
  Fields& fields = fields_scratch();
  if (!key.exploded()) {
    if (const Answered answered = inline_fields(ctx, key, fields)) return *answered;
  }
  bool needs_rows = false;
  const size_t reply_start = ctx.reply.size();
  if (key.exploded() && key.meta().long_values) {
    // The length of the reply is known before any long value is read.
    uint64_t bytes = 0;
    for (const std::string_view name : argv.subspan(2)) {
      std::optional<ElementValue> value;
      if (find_element(ctx, key, name, value) == EvalStatus::kDone) return EvalStatus::kDone;
      bytes += value ? value->size() : 0;
      if (bytes > kReplyBytesMax || !ctx.reply.has_room(bytes)) return refuse_long_reply(ctx);
    }
  }
  ctx.reply.array(argv.size() - 2);
  for (const std::string_view name : argv.subspan(2)) {
    Value value;
    if (key.exploded()) {
      const size_t start = ctx.reply.size();
      const Answered answered = find_text(ctx, key, name, value);
      if (answered == EvalStatus::kDone) {
        const std::string error = ctx.reply.buffer().substr(start);
        ctx.reply.rollback(reply_start);
        ctx.reply.raw(error);
        return EvalStatus::kDone;
      }
      needs_rows = answered.has_value() || needs_rows;
    } else if (const auto field = find_field(fields, name); field != fields.end()) {
      value = field->value;
    }
    answer(ctx, value);
    if (!ctx.reply.has_room(0)) return refuse_long_reply(ctx, reply_start);
  }
  return needs_rows ? EvalStatus::kNeedsRows : EvalStatus::kDone;
}

EvalStatus evaluate_hdel(EvalContext& ctx, Argv argv) {
  KeyAccess key(ctx, argv[1], ctx.slot);
  if (const Answered answered = load_hash(ctx, key)) return *answered;
  int64_t removed = 0;
  if (const Answered answered = delete_fields(ctx, key, argv.subspan(2), removed)) return *answered;
  if (removed > 0) announce_deleted_fields(ctx, key, "hdel");
  return answer(ctx, removed);
}

EvalStatus evaluate_hlen(EvalContext& ctx, Argv argv) {
  KeyAccess key(ctx, argv[1], ctx.slot);
  if (const Answered answered = load_hash(ctx, key)) return *answered;
  uint64_t count = 0;
  if (const Answered answered = count_fields(ctx, key, count)) return *answered;
  return answer(ctx, static_cast<int64_t>(count));
}

EvalStatus evaluate_hgetall(EvalContext& ctx, Argv argv) { return list_fields(ctx, argv, true, true); }
EvalStatus evaluate_hkeys(EvalContext& ctx, Argv argv) { return list_fields(ctx, argv, true, false); }
EvalStatus evaluate_hvals(EvalContext& ctx, Argv argv) { return list_fields(ctx, argv, false, true); }

}  // namespace cairn::server
