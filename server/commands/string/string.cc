// Strings: values as a whole, parts of them, and the counters.
#include <charconv>
#include <cmath>
#include <limits>

#include "server/commands/arguments.h"
#include "server/commands/eviction.h"
#include "server/commands/row_order.h"
#include "server/commands/rows/string_rows.h"
#include "server/commands/string/comparison.h"
#include "server/commands/string/string_commands.h"
#include "server/commands/string/string_editor.h"

namespace cairn::server {
namespace {

enum class OptionsOf : uint8_t { kSet, kGetex, kMsetex };
struct Options {
  bool nx = false, xx = false, get = false, keep_ttl = false, persist = false;
  enum class Expiry : uint8_t { kNone, kEx, kPx, kExAt, kPxAt } expiry = Expiry::kNone;
  std::string_view expiry_text;
  std::optional<Comparison> comparison;
};
using Expiry = Options::Expiry;

Expiry expiry_kind(std::string_view text) {
  if (equals_ignoring_case(text, "EX")) return Expiry::kEx;
  if (equals_ignoring_case(text, "PX")) return Expiry::kPx;
  if (equals_ignoring_case(text, "EXAT")) return Expiry::kExAt;
  if (equals_ignoring_case(text, "PXAT")) return Expiry::kPxAt;
  return Expiry::kNone;
}

bool take_comparison(std::string_view word, std::string_view operand, Options& options) {
  const auto comparison = Comparison::parse(word, operand);
  if (!comparison || (options.comparison && !options.comparison->is_like(*comparison))) return false;
  options.comparison = comparison;
  return true;
}

// The rules of Redis for repeated and contradicting options: the same kind of expiry may be given again, the
// last one counts; two different kinds, or one beside KEEPTTL or PERSIST, are an error.
bool parse_options(Argv argv, OptionsOf of, Options& options) {
  const bool set = of != OptionsOf::kGetex;
  for (size_t i = 0; i < argv.size(); ++i) {
    const std::string_view text = argv[i];
    if (const Expiry kind = expiry_kind(text); kind != Expiry::kNone) {
      const bool another = options.expiry != Expiry::kNone && options.expiry != kind;
      if (options.keep_ttl || options.persist || another || i + 1 == argv.size()) return false;
      options.expiry = kind;
      options.expiry_text = argv[++i];
    } else if (set && equals_ignoring_case(text, "NX") && !options.xx) {
      options.nx = true;
    } else if (set && equals_ignoring_case(text, "XX") && !options.nx) {
      options.xx = true;
    } else if (of == OptionsOf::kSet && equals_ignoring_case(text, "GET")) {
      options.get = true;
    } else if (set && equals_ignoring_case(text, "KEEPTTL") && options.expiry == Expiry::kNone) {
      options.keep_ttl = true;
    } else if (!set && equals_ignoring_case(text, "PERSIST") && options.expiry == Expiry::kNone) {
      options.persist = true;
    } else if (of == OptionsOf::kSet && i + 1 < argv.size() && take_comparison(text, argv[i + 1], options)) {
      ++i;
    } else {
      return false;
    }
  }
  return !options.comparison || !(options.nx || options.xx);
}

// False: an error was written.
bool read_expiry(EvalContext& ctx, const Options& options, std::string_view command, uint64_t& expire_ms) {
  if (options.expiry == Expiry::kNone) return true;
  int64_t ms = 0;
  if (!read_integer(ctx, options.expiry_text, ms)) return false;
  const bool seconds = options.expiry == Expiry::kEx || options.expiry == Expiry::kExAt;
  const bool relative = options.expiry == Expiry::kEx || options.expiry == Expiry::kPx;
  bool valid = ms > 0 && !(seconds && ms > INT64_MAX / 1000);
  if (valid && seconds) ms *= 1000;
  if (valid && relative) valid = !__builtin_add_overflow(ms, static_cast<int64_t>(ctx.rows.now_ms()), &ms);
  if (!valid) {
    ctx.reply.error("ERR invalid expire time in '" + std::string(command) + "' command");
    return false;
  }
  expire_ms = static_cast<uint64_t>(ms);
  return true;
}

bool too_long(EvalContext& ctx, size_t bytes) {
  if (bytes <= kStringBytesMax && !is_above_limit(ctx.rows, bytes)) return false;
  ctx.reply.error(bytes > kStringBytesMax ? kStringTooLong : kValueAboveLimit);
  return true;
}

// Goes on when the text of a loaded string, or nil, is in the reply.
Answered reply_with_text(EvalContext& ctx, KeyAccess& key) {
  if (key.found()) return go_on(ctx, key.write_text());
  ctx.reply.null();
  return std::nullopt;
}

// Writes `bytes` at `offset` of a loaded string, and answers its length.
EvalStatus write_part(EvalContext& ctx, KeyAccess& key, size_t offset, std::string_view bytes, std::string_view event) {
  StringEditor editor(ctx, key);
  const ByteRange range{offset, bytes.size(), true};
  if (const Answered answered = editor.load({&range, 1})) return *answered;
  editor.write(offset, bytes);
  editor.save();
  notify(ctx, kStringEvent, event, key.user_key());
  return answer(ctx, static_cast<int64_t>(editor.length()));
}

// Goes on with the text of a string that is to be parsed as a number. Of a string that is too long for one, it is
// empty.
Answered load_number(EvalContext& ctx, KeyAccess& key, std::string_view& text) {
  constexpr size_t kNumberBytesMax = 8U << 10U;
  const Answered answered = load_string(ctx, key);
  return answered || key.text_size() > kNumberBytesMax ? answered : go_on(ctx, key.read_text(text));
}

// Of a key that was loaded for it. Set and expired in one step: only the deletion is left, and the events of both.
void overwrite(EvalContext& ctx, KeyAccess& key, std::string_view value, uint64_t expire_ms) {
  const bool due = expire_ms != 0 && expire_ms <= ctx.rows.deletes_by_ms();
  if (due) {
    if (!key.found()) notify(ctx, kNewKeyEvent, "new", key.user_key());
    // The deletion of an absent key tells watchers and caches of the write, whether or not the key had to be loaded.
    key.found() ? key.drop() : ctx.rows.remove(key.meta_key());
  } else {
    key.put_string(value, {}, expire_ms);
  }
  if (ctx.rows.events == 0) return;
  notify(ctx, kStringEvent, "set", key.user_key());
  if (expire_ms != 0) notify(ctx, kGenericEvent, "expire", key.user_key());
  if (due) notify(ctx, kExpiredEvent, "expired", key.user_key());
}

// Another value for a loaded key, which keeps its expiry.
void change(EvalContext& ctx, KeyAccess& key, std::string_view value, std::string_view event) {
  key.put_string(value, {}, key.meta().expire_ms);
  notify(ctx, kStringEvent, event, key.user_key());
}

EvalStatus set_with_expiry(EvalContext& ctx, Argv argv, Expiry kind, std::string_view command) {
  Options options;
  options.expiry = kind;
  options.expiry_text = argv[2];
  uint64_t expire_ms = 0;
  if (!read_expiry(ctx, options, command, expire_ms)) return EvalStatus::kDone;
  KeyAccess key(ctx, argv[1], ctx.slot);
  if (const Answered answered = load_to_overwrite(ctx, key)) return *answered;
  overwrite(ctx, key, argv[3], expire_ms);
  return answer_ok(ctx);
}

EvalStatus add(EvalContext& ctx, Argv argv, int64_t delta) {
  KeyAccess key(ctx, argv[1], ctx.slot);
  std::string_view stored;
  if (const Answered answered = load_number(ctx, key, stored)) return *answered;
  int64_t value = 0;
  if (key.found() && !read_integer(ctx, stored, value)) return EvalStatus::kDone;
  if (__builtin_add_overflow(value, delta, &value)) return fail(ctx, kWouldOverflow);
  char digits[24];
  const char* end = std::to_chars(digits, digits + sizeof digits, value).ptr;
  change(ctx, key, {digits, static_cast<size_t>(end - digits)}, "incrby");
  return answer(ctx, value);
}

struct Seen {
  bool needs_rows = false, found = false, absent = false, corrupt = false;
};
// Every second argument is a key. `blind`: those that may be overwritten unread are not looked at.
Seen look_at_pairs(EvalContext& ctx, Argv pairs, const RowOrder& order, bool blind) {
  Seen seen;
  for (size_t n = 0; n < pairs.size() / 2; ++n) {
    KeyAccess key(ctx, pairs[2 * order[n]]);
    if (blind && !may_need_old_row(ctx, key)) continue;
    const KeyState state = key.load();
    seen.needs_rows = seen.needs_rows || state == KeyState::kNeedsRows;
    seen.found = seen.found || state == KeyState::kFound;
    seen.absent = seen.absent || state == KeyState::kAbsent;
    seen.corrupt = seen.corrupt || state == KeyState::kCorrupt;
  }
  return seen;
}

// Requires: look_at_pairs() found nothing missing or corrupt.
void put_pairs(EvalContext& ctx, Argv pairs, const RowOrder& order, uint64_t expire_ms = 0, bool keep_ttl = false) {
  for (size_t n = 0; n < pairs.size() / 2; ++n) {
    const size_t i = 2 * order[n];
    KeyAccess key(ctx, pairs[i]);
    keep_ttl ? load_key(ctx, key) : load_to_overwrite(ctx, key);
    keep_ttl ? change(ctx, key, pairs[i + 1], "set") : overwrite(ctx, key, pairs[i + 1], expire_ms);
  }
}

// The key is a loaded string, or absent.
EvalStatus delete_if(EvalContext& ctx, KeyAccess& key, const Comparison& comparison) {
  bool holds = false;
  if (const Answered answered = comparison.evaluate(ctx, key, holds)) return *answered;
  const bool deletes = holds && key.found();
  if (deletes) key.erase();
  return answer(ctx, deletes ? 1 : 0);
}

// MGET where some texts are long: the length of the reply is known before any of them is read. `counted`: the last key
// that was looked up so far.
EvalStatus get_long_texts(EvalContext& ctx, Argv argv, size_t counted, size_t reply_start) {
  ctx.reply.rollback(reply_start);
  const bool asking = ctx.asking;
  bool needs_rows = false;
  uint64_t bytes = 0;
  for (size_t i = 1; i < argv.size(); ++i) {
    ctx.asking = asking && i > counted;
    KeyAccess key(ctx, argv[i]);
    needs_rows = key.load() == KeyState::kNeedsRows || needs_rows;
    if (key.chunked() && key.text_size() > kReadStringBytesMax) return fail(ctx, kTooLongToRead);
    if (key.meta().type() == ValueType::kString) bytes += key.text_size();
    if (bytes > kReplyBytesMax || !ctx.reply.has_room(bytes)) return refuse_long_reply(ctx);
  }
  ctx.asking = false;
  ctx.reply.array(argv.size() - 1);
  for (size_t i = 1; i < argv.size(); ++i) {
    KeyAccess key(ctx, argv[i]);
    KeyState state = key.load();
    if (state == KeyState::kFound && key.meta().type() == ValueType::kString) {
      state = key.write_text();
      if (state == KeyState::kFound) continue;
    }
    needs_rows = needs_rows || state == KeyState::kNeedsRows;
    ctx.reply.null();
  }
  if (needs_rows) return EvalStatus::kNeedsRows;
  return ctx.reply.has_room(0) ? EvalStatus::kDone : refuse_long_reply(ctx, reply_start);
}

}  // namespace

EvalStatus evaluate_get(EvalContext& ctx, Argv argv) {
  KeyAccess key(ctx, argv[1], ctx.slot);
  if (const Answered answered = load_string(ctx, key)) return *answered;
  if (!key.found()) return answer(ctx, std::nullopt);
  return go_on(ctx, key.write_text()).value_or(EvalStatus::kDone);
}

EvalStatus evaluate_mget(EvalContext& ctx, Argv argv) {
  bool needs_rows = false;
  const size_t start = ctx.reply.size();
  ctx.reply.array(argv.size() - 1);
  for (size_t i = 1; i < argv.size(); ++i) {
    KeyAccess key(ctx, argv[i]);
    const KeyState state = key.load();
    if (key.chunked()) return get_long_texts(ctx, argv, i, start);
    if (state == KeyState::kFound && key.meta().type() == ValueType::kString) {
      ctx.reply.bulk(key.meta().payload);
    } else {
      needs_rows = needs_rows || state == KeyState::kNeedsRows;
      ctx.reply.null();
    }
    if (!ctx.reply.has_room(0)) return refuse_long_reply(ctx, start);
  }
  return needs_rows ? EvalStatus::kNeedsRows : EvalStatus::kDone;
}

EvalStatus evaluate_getdel(EvalContext& ctx, Argv argv) {
  KeyAccess key(ctx, argv[1], ctx.slot);
  if (const Answered answered = load_string(ctx, key)) return *answered;
  if (const Answered answered = reply_with_text(ctx, key)) return *answered;
  key.erase();
  return EvalStatus::kDone;
}

EvalStatus evaluate_getset(EvalContext& ctx, Argv argv) {
  KeyAccess key(ctx, argv[1], ctx.slot);
  if (const Answered answered = load_string(ctx, key)) return *answered;
  if (const Answered answered = reply_with_text(ctx, key)) return *answered;
  overwrite(ctx, key, argv[2], 0);
  return EvalStatus::kDone;
}

EvalStatus evaluate_getex(EvalContext& ctx, Argv argv) {
  Options options;
  if (!parse_options(argv.subspan(2), OptionsOf::kGetex, options)) return fail(ctx, kSyntaxError);
  KeyAccess key(ctx, argv[1], ctx.slot);
  if (const Answered answered = load_string(ctx, key)) return *answered;
  if (!key.found()) return answer(ctx, std::nullopt);
  uint64_t expire_ms = 0;
  if (!read_expiry(ctx, options, "getex", expire_ms)) return EvalStatus::kDone;
  if (const Answered answered = reply_with_text(ctx, key)) return *answered;
  if (expire_ms != 0 && expire_ms <= ctx.rows.deletes_by_ms()) {
    key.erase();
  } else if (expire_ms != 0 || (options.persist && key.meta().expire_ms != 0)) {
    key.set_expiry(expire_ms);
    notify(ctx, kGenericEvent, expire_ms != 0 ? "expire" : "persist", argv[1]);
  }
  return EvalStatus::kDone;
}

EvalStatus evaluate_set(EvalContext& ctx, Argv argv) {
  Options options;
  if (!parse_options(argv.subspan(3), OptionsOf::kSet, options)) return fail(ctx, kSyntaxError);
  uint64_t expire_ms = 0;
  if (!read_expiry(ctx, options, "set", expire_ms)) return EvalStatus::kDone;
  if (too_long(ctx, argv[2].size())) return EvalStatus::kDone;

  KeyAccess key(ctx, argv[1], ctx.slot);
  if (options.get) ctx.asking = true;  // keyspace_hits count it as they count a GET
  const bool old_matters = options.nx || options.xx || options.get || options.keep_ttl;
  if (const Answered answered = options.get || options.comparison ? load_string(ctx, key)
                                : old_matters                     ? load_key(ctx, key)
                                                                  : load_to_overwrite(ctx, key)) {
    return *answered;
  }
  bool sets = key.found() ? !options.nx : !options.xx;
  if (const Answered answered = options.comparison ? options.comparison->evaluate(ctx, key, sets) : Answered())
    return *answered;
  if (options.get) {
    if (const Answered answered = reply_with_text(ctx, key)) return *answered;
  }
  if (!sets) {
    if (!options.get) ctx.reply.null();
    return EvalStatus::kDone;
  }
  options.keep_ttl ? change(ctx, key, argv[2], "set") : overwrite(ctx, key, argv[2], expire_ms);
  if (!options.get) ctx.reply.ok();
  return EvalStatus::kDone;
}

EvalStatus evaluate_setex(EvalContext& ctx, Argv argv) { return set_with_expiry(ctx, argv, Expiry::kEx, "setex"); }
EvalStatus evaluate_psetex(EvalContext& ctx, Argv argv) { return set_with_expiry(ctx, argv, Expiry::kPx, "psetex"); }

EvalStatus evaluate_setnx(EvalContext& ctx, Argv argv) {
  KeyAccess key(ctx, argv[1], ctx.slot);
  if (const Answered answered = load_key(ctx, key)) return *answered;
  if (key.found()) return answer(ctx, 0);
  overwrite(ctx, key, argv[2], 0);
  return answer(ctx, 1);
}

EvalStatus evaluate_mset(EvalContext& ctx, Argv argv) {
  if (argv.size() % 2 == 0) return fail(ctx, "ERR wrong number of arguments for 'mset' command");
  const RowOrder order = order_of_keys(ctx, argv.subspan(1), 2);
  const Seen seen = look_at_pairs(ctx, argv.subspan(1), order, true);
  if (seen.needs_rows) return EvalStatus::kNeedsRows;
  if (seen.corrupt) return fail(ctx, kCorruptRow);
  put_pairs(ctx, argv.subspan(1), order);
  return answer_ok(ctx);
}

EvalStatus evaluate_msetnx(EvalContext& ctx, Argv argv) {
  if (argv.size() % 2 == 0) return fail(ctx, "ERR wrong number of arguments for 'msetnx' command");
  const RowOrder order = order_of_keys(ctx, argv.subspan(1), 2);
  const Seen seen = look_at_pairs(ctx, argv.subspan(1), order, false);
  if (seen.needs_rows) return EvalStatus::kNeedsRows;
  if (seen.found || seen.corrupt) return answer(ctx, 0);
  put_pairs(ctx, argv.subspan(1), order);
  return answer(ctx, 1);
}

EvalStatus evaluate_msetex(EvalContext& ctx, Argv argv) {
  int64_t keys = 0;
  if (!parse_integer(argv[1], keys) || keys < 1 || keys > std::numeric_limits<int32_t>::max())
    return fail(ctx, "ERR invalid numkeys value");
  const size_t words = 2 * static_cast<size_t>(keys);
  if (words > argv.size() - 2) return fail(ctx, "ERR wrong number of key-value pairs");
  Options options;
  if (!parse_options(argv.subspan(2 + words), OptionsOf::kMsetex, options)) return fail(ctx, kSyntaxError);
  uint64_t expire_ms = 0;
  if (!read_expiry(ctx, options, "msetex", expire_ms)) return EvalStatus::kDone;
  const Argv pairs = argv.subspan(2, words);
  const RowOrder order = order_of_keys(ctx, pairs, 2);
  const Seen seen = look_at_pairs(ctx, pairs, order, !options.nx && !options.xx && !options.keep_ttl);
  if (seen.needs_rows) return EvalStatus::kNeedsRows;
  if (seen.corrupt) return fail(ctx, kCorruptRow);
  if ((options.nx && seen.found) || (options.xx && seen.absent)) return answer(ctx, 0);
  put_pairs(ctx, pairs, order, expire_ms, options.keep_ttl);
  return answer(ctx, 1);
}

EvalStatus evaluate_digest(EvalContext& ctx, Argv argv) {
  KeyAccess key(ctx, argv[1], ctx.slot);
  std::string_view text;
  if (const Answered answered = load_text(ctx, key, text)) return *answered;
  return key.found() ? answer(ctx, digest_of(text)) : answer(ctx, std::nullopt);
}

EvalStatus evaluate_delifeq(EvalContext& ctx, Argv argv) {
  KeyAccess key(ctx, argv[1], ctx.slot);
  if (const Answered answered = load_string(ctx, key)) return *answered;
  return delete_if(ctx, key, {.operand = argv[2]});
}

EvalStatus evaluate_delex(EvalContext& ctx, Argv argv) {
  if (argv.size() != 2 && argv.size() != 4) return fail(ctx, "ERR wrong number of arguments for 'delex' command");
  KeyAccess key(ctx, argv[1], ctx.slot);
  if (const Answered answered = load_key(ctx, key)) return *answered;
  if (!key.found()) return answer(ctx, 0);
  if (argv.size() == 2) {
    key.erase();
    return answer(ctx, 1);
  }
  if (key.meta().type() != ValueType::kString)
    return fail(ctx, "ERR Key should be of string type if conditions are specified");
  const auto comparison = Comparison::parse(argv[2], argv[3]);
  return comparison ? delete_if(ctx, key, *comparison)
                    : fail(ctx, "ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE");
}

EvalStatus evaluate_append(EvalContext& ctx, Argv argv) {
  KeyAccess key(ctx, argv[1], ctx.slot);
  if (const Answered answered = load_string(ctx, key)) return *answered;
  const size_t length = key.text_size() + argv[2].size();
  if (too_long(ctx, length)) return EvalStatus::kDone;
  const StringSizes sizes(ctx.rows);
  const bool is_small = !key.chunked() && length <= sizes.changed_inline_max();
  if (!is_small && argv[2].size() <= sizes.entry_max) return write_part(ctx, key, key.text_size(), argv[2], "append");
  std::string_view text;  // The string is written anew, without the copy that a StringEditor would make.
  if (const Answered answered = go_on(ctx, key.read_text(text))) return *answered;
  key.put_string(text, argv[2], key.meta().expire_ms);
  notify(ctx, kStringEvent, "append", argv[1]);
  return answer(ctx, static_cast<int64_t>(length));
}

EvalStatus evaluate_strlen(EvalContext& ctx, Argv argv) {
  KeyAccess key(ctx, argv[1], ctx.slot);
  if (const Answered answered = load_string(ctx, key)) return *answered;
  return answer(ctx, static_cast<int64_t>(key.text_size()));
}

EvalStatus evaluate_setrange(EvalContext& ctx, Argv argv) {
  int64_t offset = 0;
  if (!read_integer(ctx, argv[2], offset)) return EvalStatus::kDone;
  if (offset < 0) return fail(ctx, "ERR offset is out of range");
  KeyAccess key(ctx, argv[1], ctx.slot);
  if (const Answered answered = load_string(ctx, key)) return *answered;
  if (argv[3].empty()) return answer(ctx, static_cast<int64_t>(key.text_size()));
  const auto at = static_cast<size_t>(offset);
  const size_t end = at + argv[3].size();
  if (end > key.text_size() && too_long(ctx, end)) return EvalStatus::kDone;
  return write_part(ctx, key, at, argv[3], "setrange");
}

EvalStatus evaluate_getrange(EvalContext& ctx, Argv argv) {
  Positions range;
  if (!read_integer(ctx, argv[2], range.start) || !read_integer(ctx, argv[3], range.end)) return EvalStatus::kDone;
  KeyAccess key(ctx, argv[1], ctx.slot);
  if (const Answered answered = load_string(ctx, key)) return *answered;
  const Positions part = range.within(static_cast<int64_t>(key.text_size()));
  if (range.reversed_from_end() || part.empty()) return answer(ctx, std::string_view());
  std::string_view text;
  const KeyState state =
      key.read_part(static_cast<size_t>(part.start), static_cast<size_t>(part.end - part.start + 1), text);
  if (const Answered answered = go_on(ctx, state)) return *answered;
  return answer(ctx, text);
}

EvalStatus evaluate_incr(EvalContext& ctx, Argv argv) { return add(ctx, argv, 1); }
EvalStatus evaluate_decr(EvalContext& ctx, Argv argv) { return add(ctx, argv, -1); }

EvalStatus evaluate_incrby(EvalContext& ctx, Argv argv) {
  int64_t delta = 0;
  if (!read_integer(ctx, argv[2], delta)) return EvalStatus::kDone;
  return add(ctx, argv, delta);
}

EvalStatus evaluate_decrby(EvalContext& ctx, Argv argv) {
  int64_t delta = 0;
  if (!read_integer(ctx, argv[2], delta)) return EvalStatus::kDone;
  if (delta == INT64_MIN) return fail(ctx, "ERR decrement would overflow");  // has no opposite
  return add(ctx, argv, -delta);
}

EvalStatus evaluate_incrbyfloat(EvalContext& ctx, Argv argv) {
  KeyAccess key(ctx, argv[1], ctx.slot);
  std::string_view stored;
  if (const Answered answered = load_number(ctx, key, stored)) return *answered;
  long double value = 0, delta = 0;
  if ((key.found() && !parse_float(stored, value)) || !parse_float(argv[2], delta)) {
    return fail(ctx, kNotAFloat);
  }
  value += delta;
  if (!std::isfinite(value)) return fail(ctx, kWouldBeInfinite);
  const std::string text = format_float(value);
  change(ctx, key, text, "incrbyfloat");
  return answer(ctx, std::string_view(text));
}

}  // namespace cairn::server
