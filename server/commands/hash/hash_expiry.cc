// The commands about the expiry of fields.
#include <algorithm>

#include "base/ascii.h"
#include "server/commands/hash/hash_expiry_commands.h"
#include "server/commands/hash/hash_view.h"

namespace cairn::server {
namespace {
constexpr int64_t kNoField = -2, kNoExpiry = -1;
constexpr std::string_view kFieldsNotPositive = "ERR Number of fields must be a positive integer";
constexpr std::string_view kInvalidFieldCount = "ERR invalid number of fields";

struct TimeForm {
  std::string_view word;
  uint64_t unit_ms;
  bool relative;
};
constexpr TimeForm kInSeconds{"EX", 1000, true}, kInMs{"PX", 1, true}, kAtSecond{"EXAT", 1000, false},
    kAtMs{"PXAT", 1, false};

const TimeForm* match_expiry_time_keyword(const Call& call, size_t at) {
  for (const TimeForm* form : {&kInSeconds, &kInMs, &kAtSecond, &kAtMs}) {
    if (call.is(at, form->word)) return form;
  }
  return nullptr;
}

bool parse_field_time(Call& call, size_t at, const TimeForm& form, uint64_t& ms) {
  int64_t number = 0;
  if (!call.parse_integer_argument(at, number)) return false;
  if (number < 0) return call.reject_with_error("ERR invalid expire time, must be >= 0");
  ms = std::min(static_cast<uint64_t>(number), kFieldExpiryMax + 1) * form.unit_ms +
       (form.relative ? call.ctx.rows.now_ms() : 0);
  return ms <= kFieldExpiryMax ||
         call.reject_with_error("ERR invalid expire time in '" + ascii_lower(call.argv[0]) + "' command");
}

// Parses "FIELDS count name...", and starts the reply array. Returns the names, or none after answering an error.
Argv parse_fields_and_begin_reply(Call& call, size_t at, std::string_view count_error) {
  int64_t count = 0;
  const bool valid =
      ((call.is(at, "FIELDS") && at + 1 < call.argv.size()) ||
       call.reject_with_error("ERR Mandatory argument FIELDS is missing or not at the right position")) &&
      call.parse_integer_at_least(at + 1, 1, count, count_error) &&
      (static_cast<size_t>(count) == call.argv.size() - at - 2 ||
       call.reject_with_error("ERR The `numfields` parameter must match the number of arguments"));
  if (!valid) return {};
  call.reply.array(static_cast<size_t>(count));
  return call.argv.subspan(at + 2);
}

void set_field_expiries_and_reply(Call& call, const TimeForm& form) {
  HashView hash(call, call.argv[1]);
  uint64_t ms = 0;
  if (!hash.usable() || !parse_field_time(call, 2, form, ms)) return;
  const bool first = call.is(3, "NX"), again = call.is(3, "XX"), later = call.is(3, "GT"), sooner = call.is(3, "LT");
  const size_t at = first || again || later || sooner ? 4 : 3;
  for (const std::string_view name :
       parse_fields_and_begin_reply(call, at, "ERR Parameter `numFields` should be greater than 0")) {
    const uint64_t before = hash.expiry(name);
    const bool refused = before == 0 ? again || later : first || (later && ms <= before) || (sooner && ms >= before);
    if (!hash.has(name)) {
      call.reply.integer(kNoField);
    } else {
      call.reply.integer(refused ? 0 : hash.expire(name, ms) ? 1 : 2);
    }
  }
  hash.announce();
}

// Replies with `with_expiry(hash, name, ms)` for each field that has an expiry.
template <class Fn>
void answer_for_each_field_expiry(Call& call, Fn with_expiry) {
  HashView hash(call, call.argv[1]);
  if (!hash.usable()) return;
  for (const std::string_view name : parse_fields_and_begin_reply(call, 2, kFieldsNotPositive)) {
    const uint64_t ms = hash.expiry(name);
    ms != 0 ? call.count(with_expiry(hash, name, ms)) : call.reply.integer(hash.has(name) ? kNoExpiry : kNoField);
  }
  hash.announce();
}

void reply_with_field_expiry_times(Call& call, const TimeForm& form) {
  const uint64_t base = form.relative ? call.ctx.rows.now_ms() : 0;
  answer_for_each_field_expiry(call, [&](HashView&, std::string_view, uint64_t ms) {
    return (std::max(ms, base) - base + form.unit_ms - 1) / form.unit_ms;
  });
}

struct SetExOptions {
  std::optional<bool> key_must_exist;
  std::optional<bool> must_exist;
  std::optional<uint64_t> ms;
  bool keep = false;
  Argv pairs;
};

bool parse_hsetex_fields(Call& call, size_t at, SetExOptions& options) {
  int64_t count = 0;
  if (at + 3 < call.argv.size()) {
    if (!call.parse_integer_at_least(at + 1, 1, count, kInvalidFieldCount)) return false;
    options.pairs = call.argv.subspan(at + 2);
  }
  return (count > 0 && options.pairs.size() == 2 * static_cast<size_t>(count)) ||
         call.reject_with_error("ERR wrong number of arguments for 'hsetex' command");
}

bool parse_hsetex_options(Call& call, SetExOptions& options) {
  size_t at = 2;
  for (; at < call.argv.size() && !call.is(at, "FIELDS"); ++at) {
    const TimeForm* form = match_expiry_time_keyword(call, at);
    if (call.is(at, "XX") || call.is(at, "NX")) {
      if (options.key_must_exist == call.is(at, "NX")) return call.reject_with_error(kSyntaxError);
      options.key_must_exist = call.is(at, "XX");
      continue;
    }
    if (call.is(at, "FXX") || call.is(at, "FNX")) {
      if (options.must_exist) return call.reject_with_error("ERR Only one of FXX or FNX arguments can be specified");
      options.must_exist = call.is(at, "FXX");
      continue;
    }
    if (form == nullptr && !call.is(at, "KEEPTTL"))
      return call.reject_with_error("ERR unknown argument: " + std::string(until_zero(call.argv[at])));
    if (options.ms || options.keep)
      return call.reject_with_error("ERR Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified");
    options.keep = form == nullptr;
    if (form == nullptr) continue;
    if (++at == call.argv.size()) return call.reject_with_error("ERR missing expire time");
    if (!parse_field_time(call, at, *form, options.ms.emplace())) return false;
  }
  return parse_hsetex_fields(call, at, options);
}
}  // namespace

void run_hexpire(Call& call) { set_field_expiries_and_reply(call, kInSeconds); }
void run_hpexpire(Call& call) { set_field_expiries_and_reply(call, kInMs); }
void run_hexpireat(Call& call) { set_field_expiries_and_reply(call, kAtSecond); }
void run_hpexpireat(Call& call) { set_field_expiries_and_reply(call, kAtMs); }
void run_httl(Call& call) { reply_with_field_expiry_times(call, kInSeconds); }
void run_hpttl(Call& call) { reply_with_field_expiry_times(call, kInMs); }
void run_hexpiretime(Call& call) { reply_with_field_expiry_times(call, kAtSecond); }
void run_hpexpiretime(Call& call) { reply_with_field_expiry_times(call, kAtMs); }

void run_hpersist(Call& call) {
  answer_for_each_field_expiry(call, [](HashView& hash, std::string_view name, uint64_t) {
    hash.persist(name);
    return 1u;
  });
}

void run_hgetdel(Call& call) {
  HashView hash(call, call.argv[1]);
  if (!hash.usable()) return;
  for (const std::string_view name : parse_fields_and_begin_reply(call, 2, kFieldsNotPositive)) {
    if (hash.write_value(name)) hash.erase(name);
  }
  hash.announce();
}

void run_hgetex(Call& call) {
  HashView hash(call, call.argv[1]);
  const TimeForm* form = match_expiry_time_keyword(call, 2);
  const bool persist = call.is(2, "PERSIST");
  const size_t at = form != nullptr ? 4 : persist ? 3 : 2;
  uint64_t ms = 0;
  if (!hash.usable()) return;
  if (at + 1 >= call.argv.size()) return call.reply.error("ERR wrong number of arguments for 'hgetex' command");
  if (form != nullptr && !parse_field_time(call, 3, *form, ms)) return;
  for (const std::string_view name : parse_fields_and_begin_reply(call, at, kFieldsNotPositive)) {
    if (!hash.write_value(name)) continue;
    if (persist) hash.persist(name);
    if (form != nullptr) hash.expire(name, ms);
  }
  hash.announce();
}

void run_hsetex(Call& call) {
  SetExOptions options;
  if (!parse_hsetex_options(call, options)) return;
  HashView hash(call, call.argv[1]);
  if (!hash.usable()) return;
  bool allowed = !options.key_must_exist || hash.exists() == *options.key_must_exist;
  for (size_t i = 0; options.must_exist && i < options.pairs.size(); i += 2)
    allowed &= hash.has(options.pairs[i]) == options.must_exist;
  call.count(allowed);
  if (!allowed) return;
  hash.set(options.pairs, {.keep_expiries = options.keep || options.ms, .explode = options.ms.has_value()});
  notify(call.ctx, kHashEvent, "hset", call.argv[1]);
  for (size_t i = 0; options.ms && i < options.pairs.size(); i += 2) hash.expire(options.pairs[i], *options.ms);
  hash.announce();
}

}  // namespace cairn::server
