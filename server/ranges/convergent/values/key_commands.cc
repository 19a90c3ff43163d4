#include "server/ranges/convergent/values/key_commands.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <map>
#include <ranges>
#include <set>
#include <vector>

#include "consensus/convergent/expiry.h"
#include "server/commands/fence.h"
#include "server/commands/import.h"
#include "server/commands/inner_commands.h"
#include "server/commands/key_access.h"
#include "server/commands/keys.h"
#include "server/commands/rows/row_class.h"
#include "server/ranges/convergent/values/scratch_rows.h"
#include "server/ranges/convergent/values/versioned_row.h"
#include "server/resp/number.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {
using consensus::Part;
using consensus::Stamp;
using consensus::Versioned;
using Effect = MergeEffect;
using Needs = MergeNeeds;

constexpr size_t kPartBytesMin = 12;  // The minimum size of an encoded part besides its name and value.

std::string key_size_limit_error() {
  return fmt::format("ERR a key of a keyspace without a single leader holds at most {} bytes", kVersionedBytesMax);
}

// Whether the arguments alone exceed the size limit of a key. A repeated element counts twice.
bool arguments_exceed_value_size_limit(const CommandSpec& spec, Argv argv) {
  switch (spec.effect) {
    case Effect::kAddMembers:
      return argument_payload_bytes(argv) + (argv.size() - 2) * kPartBytesMin / 2 > kVersionedBytesMax;
    case Effect::kReplace:
    case Effect::kSetFields: return argument_payload_bytes(argv) > kVersionedBytesMax;
    default: return false;
  }
}

// Whether the write is conditional, like SET NX. No replica can evaluate such a condition for all of them.
bool is_conditional_write(const CommandSpec& spec, Argv argv) {
  if (spec.effect == Effect::kExpire) return argv.size() > 3;
  if (spec.effect != Effect::kReplace || spec.arity > 0) return false;  // only SET has options
  return std::ranges::any_of(argv.subspan(3), [](std::string_view word) {
    return std::ranges::any_of(std::array{"NX", "XX", "GET", "KEEPTTL", "IFEQ", "IFNE", "IFDEQ", "IFDNE"},
                               [&](std::string_view option) { return equals_ignoring_case(word, option); });
  });
}

// Whether the command reads just one key, which it may name twice. Blocking commands and key patterns do not qualify.
bool reads_one_key(const CommandSpec& spec, Argv argv) {
  if (spec.place != CommandPlace::kRange) return false;
  if (spec.first_key == 1 && spec.last_key == 1 && (spec.flags & (kMovableKeys | kBlocking)) == 0) return true;
  const std::string_view first = first_key(spec, argv);
  bool one = true;
  for_each_key(spec, argv, [&](std::string_view key) { one = one && key == first; });
  return one && std::ranges::none_of(argv.subspan(1), [&](std::string_view word) {
           if (word.data() == first.data()) return false;
           return reads_by_pattern(spec) ? word.contains('*')
                                         : (spec.flags & kBlocking) != 0 && equals_ignoring_case(word, "BLOCK");
         });
}

// The value that clients see for a string or field: its text plus the increments from all replicas.
struct Shown {
  const std::string* text = nullptr;
  std::optional<uint64_t> sum;
  void take(const Part& part) {
    if (part.is_count()) sum = sum.value_or(0) + part.number;
    if (!part.is_count()) text = &part.value;
  }
  std::string value() const {
    int64_t base = 0;
    if (text != nullptr && (!sum || !parse_integer(*text, base))) return *text;
    return std::to_string(static_cast<int64_t>(static_cast<uint64_t>(base) + sum.value_or(0)));
  }
};

std::string format_context_stamp(Stamp dot) { return fmt::format("{:016x}{:016x}", dot.time, dot.actor); }

Stamp parse_context_stamp(std::string_view digits) {
  Stamp item;
  const char* const middle = digits.begin() + digits.size() / 2;
  std::from_chars(digits.begin(), middle, item.time, 16);
  std::from_chars(middle, digits.end(), item.actor, 16);
  return item;
}

// A counter keeps its version (dot) when it is incremented. So a causal context adds this pseudo-stamp after the dot.
// Its even number distinguishes it, because actor ids are odd.
Stamp counter_pseudo_stamp(const Part& count) { return {count.number, 2 * count.increments}; }

class ConvergentCommand {
 public:
  ConvergentCommand(const CommandSpec& spec, Argv argv, Versioned state, const KeyContext& context, RespWriter& reply)
      : spec_(spec),
        argv_(argv),
        state_(std::move(state)),
        context_(context),
        reply_(reply),
        rows_(context.level, nullptr, context.now_ms, context.seed),
        key_(first_key_of_command(spec, argv)),
        expiries_(state_) {
    clock_.observe(std::max(context.after, state_.newest_stamp_time()));
    expiries_.remove_expired(state_, context.now_ms);
    type_ = redis_value_type_of(state_);
    // A write removes the parts that are expired or of another type. Otherwise they could become visible again.
    std::erase_if(state_.parts, [&](const Part& part) {
      return !type_ || (part.is_value() && redis_value_type_of(part.kind) != type_);
    });
    const size_t step = spec_.needs == Needs::kEveryOtherName ? 2 : 1;
    const size_t end = spec_.needs == Needs::kFirstName ? 3 : argv.size();
    for (size_t i = 2; spec_.needs >= Needs::kFirstName && i < end; i += step) names_.insert(argv[i]);
    meta_key_ = meta_key_of({}, key_);
  }

  // Returns the key's new state, or null if it is unchanged.
  const Versioned* run() {
    if (spec_.effect == Effect::kShowSiblings || spec_.effect == Effect::kResolve) return handle_siblings();
    if (spec_.needs == Needs::kAll && siblings().size() > 1) {
      reply_.error(
          "SIBLINGS the key has concurrent values: CAIRN.SIBLINGS key shows them, and CAIRN.RESOLVE key "
          "context value replaces them");
      return nullptr;
    }
    if (spec_.effect != Effect::kReplace) build_scratch_rows();
    const size_t start = reply_.size();
    evaluate(spec_, argv_, reply_);
    const bool failed = reply_.buffer()[start] == '-';
    return !failed && spec_.effect != Effect::kNone && take_effect() ? &state_ : nullptr;
  }

 private:
  Stamp stamp() { return {clock_.next(context_.now_ms), context_.actor}; }

  // Returns the type of the newest value, to which a new expiry applies.
  std::optional<consensus::KeyType> type_for_expiry() const {
    const auto parts = std::views::reverse(state_.parts);
    const auto newest = std::ranges::find_if(parts, &Part::is_value);
    return newest != parts.end() ? newest->key_type() : std::nullopt;
  }

  void evaluate(const CommandSpec& spec, Argv argv, RespWriter& reply) {
    EvalContext ctx{rows_, reply, {}, sharding::key_slot(key_)};
    (void)spec.evaluate(ctx, argv);
  }
  void prepare(Argv argv) {
    std::string unused;
    RespWriter reply(unused, 2);
    evaluate(*find_command(argv.front()), argv, reply);
  }

  // Builds the rows that an ordinary keyspace would have for the key, so that the normal command code can run. A single
  // element represents all those that the command does not name.
  void build_scratch_rows() {
    if (!type_) return;
    std::map<std::string_view, Shown> elements;
    bool stands_for_others = false;
    for (const Part& part : state_.parts) {
      if (part.kind == Part::Kind::kExpiry) continue;
      const bool needed = spec_.needs == Needs::kAll || names_.contains(part.name);
      if (needed || !std::exchange(stands_for_others, true)) elements[part.name].take(part);
    }
    const std::string_view collection = type_ == ValueType::kHash ? "HSET" : "SADD";
    std::vector<std::string_view> words{type_ == ValueType::kString ? "SET" : collection, key_};
    for (const auto& [name, shown] : elements) {
      if (type_ != ValueType::kString) words.push_back(name);
      if (type_ != ValueType::kSet) words.push_back(rows_.keep(shown.value()));
    }
    prepare(words);
    if (const uint64_t expiry = expiries_.last_value_deadline_ms(state_.parts); expiry != 0)
      prepare(std::array<std::string_view, 3>{"PEXPIREAT", key_, std::to_string(expiry)});
  }

  bool take_effect() {
    MetaRow meta;
    const bool exists = decode_meta_row(rows_.get(meta_key_).value, meta);
    switch (spec_.effect) {
      case Effect::kReplace: return exists ? replace(meta) : erase();
      case Effect::kDelete: return erase();
      case Effect::kExpire: return type_ && (exists ? expire(meta.expire_ms) : erase());
      case Effect::kIncrement: return count(Part::Kind::kCount, {}, argv_.size() > 2 ? number(2) : 1);
      case Effect::kDecrement: return count(Part::Kind::kCount, {}, 0 - (argv_.size() > 2 ? number(2) : 1));
      case Effect::kCountField: return count(Part::Kind::kFieldCount, argv_[2], number(3));
      case Effect::kRemoveNames: return remove_names();
      default: return add_elements();
    }
  }

  uint64_t number(size_t argument) const {
    int64_t value = 0;
    (void)parse_integer(argv_[argument], value);  // The command has already validated this argument.
    return static_cast<uint64_t>(value);
  }

  bool replace(const MetaRow& meta) {
    if (context_.siblings) {
      state_.parts.clear();
      state_.add_part({.dot = stamp(), .value = std::string(meta.payload)});
    } else {
      state_.replace_with_string(stamp(), std::string(meta.payload));
    }
    if (meta.expire_ms != 0) state_.add_expiry_to_last_string(meta.expire_ms, context_.now_ms, type_for_expiry());
    return true;
  }

  // Writes a tombstone even if the key is absent here, because another replica may have an older value.
  bool erase() {
    state_.parts.clear();
    if (!context_.siblings) state_.deleted = stamp();
    return !context_.siblings || type_.has_value();
  }

  bool expire(uint64_t expire_ms) {
    const auto has_it = [&](const Part& part) {
      return !part.is_value() || expiries_.earliest_deadline_ms(part) == expire_ms;
    };
    if (std::ranges::all_of(state_.parts, has_it)) return false;
    std::erase_if(state_.parts, [](const Part& part) { return part.kind == Part::Kind::kExpiry; });
    state_.add_part({.dot = stamp(),
                     .kind = Part::Kind::kExpiry,
                     .number = expire_ms,
                     .written_ms = context_.now_ms,
                     .expires = type_for_expiry()});
    return true;
  }

  bool count(Part::Kind kind, std::string_view name, uint64_t increment) {
    state_.increment_counter(stamp(), kind, name, increment, context_.now_ms);
    return true;
  }

  bool remove_names() {
    const size_t removed = std::erase_if(
        state_.parts, [&](const Part& part) { return part.kind != Part::Kind::kExpiry && names_.contains(part.name); });
    if (!redis_value_type_of(state_)) state_.parts.clear();
    return removed > 0;
  }

  // An existing element gets a new version (dot) too, so that it survives a concurrent removal.
  bool add_elements() {
    std::erase_if(state_.parts,
                  [&](const Part& part) { return part.kind != Part::Kind::kExpiry && names_.contains(part.name); });
    const bool fields = spec_.effect == Effect::kSetFields;
    std::map<std::string_view, std::string_view> last;
    for (size_t i = 2; i < argv_.size(); i += fields ? 2 : 1) last[argv_[i]] = fields ? argv_[i + 1] : "";
    for (const auto& [name, value] : last)
      state_.add_part({stamp(), fields ? Part::Kind::kField : Part::Kind::kMember, std::string(name),
                       std::string(value), 0, 0, context_.now_ms});
    return true;
  }

  std::set<std::string_view> siblings() const {
    std::set<std::string_view> texts;
    for (const Part& part : state_.parts) {
      if (part.kind == Part::Kind::kText) texts.insert(part.value);
    }
    return texts;
  }

  const Versioned* handle_siblings() {
    if (!context_.siblings || type_.value_or(ValueType::kString) != ValueType::kString) {
      reply_.error(context_.siblings ? kWrongType : "ERR this keyspace keeps no siblings: the last writer wins");
      return nullptr;
    }
    if (spec_.effect == Effect::kResolve) return resolve();
    std::string context;
    Shown counts;
    for (const Part& part : state_.parts) {
      if (part.kind != Part::Kind::kExpiry) context += format_context_stamp(part.dot);
      if (!part.is_count()) continue;
      context += format_context_stamp(counter_pseudo_stamp(part));
      counts.take(part);
    }
    std::vector<std::string> values;
    for (const std::string_view text : siblings()) {
      const std::string own(text);
      values.push_back(Shown{&own, counts.sum}.value());
    }
    if (values.empty() && counts.sum) values.push_back(counts.value());
    reply_.array(2);
    reply_.bulk(context);
    reply_.array(values.size());
    for (const std::string& value : values) reply_.bulk(value);
    return nullptr;
  }

  // A value that was written since the context was read stays a sibling, and increments since then add to the new
  // value.
  const Versioned* resolve() {
    const size_t width = format_context_stamp({}).size();
    const std::string_view context = argv_[2];
    if (context.size() % width != 0 || context.find_first_not_of("0123456789abcdef") != std::string_view::npos) {
      reply_.error("ERR that is no context of CAIRN.SIBLINGS");
      return nullptr;
    }
    std::map<Stamp, Stamp> named;  // The dots in the context. That of a counter maps to its counter_pseudo_stamp().
    Stamp last;
    for (size_t at = 0; at < context.size(); at += width) {
      const Stamp item = parse_context_stamp(context.substr(at, width));
      item.is_twin() ? named[last] = item : named[last = item];
    }
    const uint64_t deadline = expiries_.last_value_deadline_ms(state_.parts);
    const std::string value(argv_[3]);
    Shown resolved{&value, {}};
    for (const Part& part : state_.parts) {
      const auto seen = part.is_count() ? named.find(part.dot) : named.end();
      if (seen != named.end() && seen->second != Stamp() && seen->second.actor < counter_pseudo_stamp(part).actor)
        resolved.sum = resolved.sum.value_or(0) + part.number - seen->second.time;
    }
    std::erase_if(state_.parts, [&](const Part& part) {
      return named.contains(part.dot) || (part.written_ms != 0 && named.contains({part.dot.time, part.dot.actor - 1}));
    });
    state_.add_part({.dot = stamp(), .value = resolved.value()});
    if (deadline != 0) state_.add_expiry_to_last_string(deadline, context_.now_ms, type_for_expiry());
    reply_.ok();
    return &state_;
  }

  const CommandSpec& spec_;
  const Argv argv_;
  Versioned state_;
  const KeyContext& context_;
  RespWriter& reply_;
  ScratchRows rows_;
  const std::string_view key_;
  const consensus::Expiries expiries_;
  consensus::StampClock clock_;
  std::optional<ValueType> type_;  // none: the key is absent
  std::set<std::string_view> names_;
  std::string meta_key_;
};

// A write of a restore travels as an EXEC of an ImportStep and one command.
struct RestoredWrite {
  const CommandSpec* spec = nullptr;
  std::vector<std::string_view> argv = {};

  static std::optional<RestoredWrite> of(const CommandSpec& carrier, Argv words) {
    const auto step = is_exec(carrier) && words.size() == 4 ? ImportStep::decode(words[2]) : std::nullopt;
    if (!step || step->offset != 0) return std::nullopt;
    RestoredWrite write;
    if (read_words(words[3], write.argv) && write.argv.size() > 1) write.spec = find_command(write.argv[0]);
    return write.spec != nullptr && write.argv[1] == step->key ? std::optional(std::move(write)) : std::nullopt;
  }
};
}  // namespace

std::string_view first_key_of_command(const CommandSpec& spec, Argv argv) {
  return spec.first_key == 1 ? argv[1] : first_key(spec, argv);
}

size_t argument_payload_bytes(Argv argv) {
  size_t bytes = 0;
  for (size_t i = 2; i < argv.size(); ++i) bytes += argv[i].size() + kPartBytesMin / 2;
  return bytes;
}

std::string unmergeable_command_error(const CommandSpec& spec, Argv argv) {
  if (const auto restored = RestoredWrite::of(spec, argv))
    return unmergeable_command_error(*restored->spec, restored->argv);
  if ((spec.categories & kAclTimeSeries) != 0)
    return "ERR a time series cannot be expressed as a merge, and this keyspace has no single leader";
  const bool of_client = !is_internal(spec.name) || &spec == &kMemoryUsageCommand;
  const bool reads =
      (spec.flags & kReadOnly) != 0 && (spec.place == CommandPlace::kScatter || reads_one_key(spec, argv));
  const bool expressed = of_client && (reads || spec.effect != Effect::kNone);
  if (expressed && !is_conditional_write(spec, argv))
    return arguments_exceed_value_size_limit(spec, argv) ? key_size_limit_error() : std::string();
  std::string what = expressed ? fmt::format("{} with these options", spec.name) : std::string(spec.name);
  if (is_internal(spec.name)) what = "this command";
  if (is_exec(spec) || &spec == &kWatchCommand) what = "a transaction";
  if ((spec.flags & kRunsScripts) != 0 && !is_exec(spec)) what = "a script";
  return fmt::format("ERR {} cannot be expressed as a merge, and this keyspace has no single leader", what);
}

bool is_blind_write(const CommandSpec& spec, bool siblings) { return !siblings && spec.effect == Effect::kReplace; }

static std::string run_command_and_encode_row(const CommandSpec& spec, Argv argv, std::string_view row,
                                              const KeyContext& context, RespWriter& reply) {
  Stamp stamp;
  std::string_view text;
  const bool plain = decode_simple_string_row(row, stamp, text);
  if (plain && spec.form == CommandForm::kGet) {
    reply.bulk(text);
    return {};
  }
  std::string next;
  if ((plain || row.empty()) && spec.effect == Effect::kReplace && argv.size() == 3 && !context.siblings) {
    consensus::StampClock clock;
    clock.observe(std::max(context.after, stamp.time));
    next = encode_simple_string_row({clock.next(context.now_ms), context.actor}, argv[2]);
    reply.ok();
  } else if (auto state = decode_row(row)) {
    ConvergentCommand command(spec, argv, std::move(*state), context, reply);
    if (const Versioned* after = command.run()) next = encode_row(*after);
  } else {
    reply.error(kCorruptRow);
  }
  return next;
}

std::string run_command_on_versioned_row(const CommandSpec& spec, Argv argv, std::string_view row,
                                         const KeyContext& context, RespWriter& reply) {
  if (const std::string_view refusal = import_fence_error(context.import, FencedWriter::classify_command(spec, argv));
      !refusal.empty()) {
    reply.error(refusal);
    return {};
  }
  // A merge can leave more in a key than one command may, so a restore has no limit on the size.
  if (const auto restored = RestoredWrite::of(spec, argv))
    return run_command_and_encode_row(*restored->spec, restored->argv, row, context, reply);
  const size_t start = reply.size();
  std::string next = run_command_and_encode_row(spec, argv, row, context, reply);
  if (next.size() <= std::max(kVersionedBytesMax, row.size())) return next;
  reply.rollback(start);
  reply.error(key_size_limit_error());
  return {};
}

}  // namespace cairn::server
