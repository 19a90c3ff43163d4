#include "server/cluster/convergent/key_commands.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <map>
#include <set>
#include <vector>

#include "base/codec.h"
#include "server/cluster/convergent/scratch_rows.h"
#include "server/cluster/convergent/versioned_row.h"
#include "server/commands/key_access.h"
#include "server/commands/keys.h"
#include "server/commands/row_class.h"
#include "server/resp/number.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {
using consensus::Part;
using consensus::Stamp;
using consensus::Versioned;

enum class Effect : uint8_t {
  kNone,
  kReplace,
  kDelete,
  kExpire,
  kIncrement,
  kDecrement,
  kSetFields,
  kCountField,
  kAddMembers,
  kRemoveNames,
  kShowSiblings,
  kResolve,
};
// The elements that a reply depends on.
enum class Needs : uint8_t { kAll, kNone, kFirstName, kEveryName, kEveryOtherName };
struct Meaning {
  std::string_view name;
  Effect effect = Effect::kNone;
  Needs needs = Needs::kAll;
};

constexpr auto kMeanings = std::to_array<Meaning>({
    {"SET", Effect::kReplace, Needs::kNone},
    {"GET"},
    {"DEL", Effect::kDelete, Needs::kNone},
    {"INCR", Effect::kIncrement},
    {"SETEX", Effect::kReplace, Needs::kNone},
    {"PSETEX", Effect::kReplace, Needs::kNone},
    {"UNLINK", Effect::kDelete, Needs::kNone},
    {"INCRBY", Effect::kIncrement},
    {"DECR", Effect::kDecrement},
    {"DECRBY", Effect::kDecrement},
    {"EXPIRE", Effect::kExpire, Needs::kNone},
    {"PEXPIRE", Effect::kExpire, Needs::kNone},
    {"EXPIREAT", Effect::kExpire, Needs::kNone},
    {"PEXPIREAT", Effect::kExpire, Needs::kNone},
    {"PERSIST", Effect::kExpire, Needs::kNone},
    {"HSET", Effect::kSetFields, Needs::kEveryOtherName},
    {"HMSET", Effect::kSetFields, Needs::kEveryOtherName},
    {"HINCRBY", Effect::kCountField, Needs::kFirstName},
    {"HDEL", Effect::kRemoveNames, Needs::kEveryName},
    {"SADD", Effect::kAddMembers, Needs::kEveryName},
    {"SREM", Effect::kRemoveNames, Needs::kEveryName},
    {"CAIRN.SIBLINGS", Effect::kShowSiblings, Needs::kNone},
    {"CAIRN.RESOLVE", Effect::kResolve, Needs::kNone},
    {"HGET", Effect::kNone, Needs::kFirstName},
    {"HEXISTS", Effect::kNone, Needs::kFirstName},
    {"HSTRLEN", Effect::kNone, Needs::kFirstName},
    {"HMGET", Effect::kNone, Needs::kEveryName},
    {"SISMEMBER", Effect::kNone, Needs::kFirstName},
    {"SMISMEMBER", Effect::kNone, Needs::kEveryName},
    {"EXISTS", Effect::kNone, Needs::kNone},
    {"TOUCH", Effect::kNone, Needs::kNone},
    {"TYPE", Effect::kNone, Needs::kNone},
    {"TTL", Effect::kNone, Needs::kNone},
    {"PTTL", Effect::kNone, Needs::kNone},
    {"EXPIRETIME", Effect::kNone, Needs::kNone},
    {"PEXPIRETIME", Effect::kNone, Needs::kNone},
});

Meaning meaning_of(const CommandSpec& spec) {
  const auto* const found = std::ranges::find(kMeanings, spec.name, &Meaning::name);
  return found != kMeanings.end() ? *found : Meaning{spec.name};
}

// It would write only if the key is in some state, and no replica can know that for all.
bool has_condition(const CommandSpec& spec, Argv argv) {
  if (meaning_of(spec).effect == Effect::kExpire) return argv.size() > 3;
  if (spec.name != "SET") return false;
  return std::ranges::any_of(argv.subspan(3), [](std::string_view word) {
    return std::ranges::any_of(std::array{"NX", "XX", "GET", "KEEPTTL"},
                               [&](std::string_view option) { return equals_ignoring_case(word, option); });
  });
}

// A text, or the value of a field, with the increments of all actors.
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

std::string context_of(Stamp dot) { return fmt::format("{:016x}{:016x}", dot.time, dot.actor); }

class KeyCommand {
 public:
  KeyCommand(const CommandSpec& spec, Argv argv, Versioned state, const KeyContext& context, RespWriter& reply)
      : spec_(spec),
        argv_(argv),
        meaning_(meaning_of(spec)),
        state_(std::move(state)),
        context_(context),
        reply_(reply),
        rows_(context.now_ms, context.seed) {
    context.clock.observe(state_.newest());
    const uint64_t expiry = expiry_of(state_);
    type_ = expiry != 0 && expiry <= context.now_ms ? std::nullopt : type_of(state_);
    // A write removes what is hidden, or that would show again later.
    std::erase_if(state_.parts, [&](const Part& part) {
      return !type_ || (part.kind != Part::Kind::kExpiry && type_of(part.kind) != type_);
    });
    const size_t step = meaning_.needs == Needs::kEveryOtherName ? 2 : 1;
    const size_t end = meaning_.needs == Needs::kFirstName ? 3 : argv.size();
    for (size_t i = 2; meaning_.needs >= Needs::kFirstName && i < end; i += step) names_.insert(argv[i]);
    meta_key_ = meta_key_of({}, argv[1]);
  }

  // Null: the state stays.
  const Versioned* run() {
    if (meaning_.effect == Effect::kShowSiblings || meaning_.effect == Effect::kResolve) return handle_siblings();
    if (meaning_.needs == Needs::kAll && siblings().size() > 1) {
      reply_.error(
          "SIBLINGS the key has concurrent values: CAIRN.SIBLINGS key shows them, and CAIRN.RESOLVE key "
          "context value replaces them");
      return nullptr;
    }
    if (meaning_.effect != Effect::kReplace) lay_out();
    const size_t start = reply_.size();
    evaluate(spec_, argv_, reply_);
    const bool failed = reply_.buffer()[start] == '-';
    return !failed && meaning_.effect != Effect::kNone && take_effect() ? &state_ : nullptr;
  }

 private:
  Stamp stamp() const { return {context_.clock.next(context_.now_ms), context_.actor}; }

  void evaluate(const CommandSpec& spec, Argv argv, RespWriter& reply) {
    EvalContext ctx{rows_, reply, {}, sharding::key_slot(argv_[1])};
    (void)spec.evaluate(ctx, argv);
  }
  void prepare(Argv argv) {
    std::string unused;
    RespWriter reply(unused, 2);
    evaluate(*find_command(argv.front()), argv, reply);
  }

  // The key as an ordinary keyspace would hold it. One element stands for all that the command does not name.
  void lay_out() {
    if (!type_) return;
    std::map<std::string_view, Shown> elements;
    bool stands_for_others = false;
    for (const Part& part : state_.parts) {
      if (part.kind == Part::Kind::kExpiry) continue;
      const bool needed = meaning_.needs == Needs::kAll || names_.contains(part.name);
      if (needed || !std::exchange(stands_for_others, true)) elements[part.name].take(part);
    }
    const std::string_view collection = type_ == ValueType::kHash ? "HSET" : "SADD";
    std::vector<std::string_view> words{type_ == ValueType::kString ? "SET" : collection, argv_[1]};
    for (const auto& [name, shown] : elements) {
      if (type_ != ValueType::kString) words.push_back(name);
      if (type_ != ValueType::kSet) words.push_back(rows_.keep(shown.value()));
    }
    prepare(words);
    if (const uint64_t expiry = expiry_of(state_); expiry != 0)
      prepare(std::array<std::string_view, 3>{"PEXPIREAT", argv_[1], std::to_string(expiry)});
  }

  bool take_effect() {
    MetaRow meta;
    const bool exists = decode_meta_row(rows_.get(meta_key_).value, meta);
    switch (meaning_.effect) {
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
    (void)parse_integer(argv_[argument], value);  // the evaluator has taken it
    return static_cast<uint64_t>(value);
  }

  bool replace(const MetaRow& meta) {
    if (context_.siblings) {
      state_.parts.clear();
      state_.add({.dot = stamp(), .value = std::string(meta.payload)});
    } else {
      state_.replace(stamp(), std::string(meta.payload));
    }
    (void)expire(meta.expire_ms);
    return true;
  }

  // Also of a key that is absent here: another replica may have an older string.
  bool erase() {
    state_.parts.clear();
    if (!context_.siblings) state_.deleted = stamp();
    return !context_.siblings || type_.has_value();
  }

  bool expire(uint64_t expire_ms) {
    if (expire_ms == expiry_of(state_)) return false;
    std::erase_if(state_.parts, [](const Part& part) { return part.kind == Part::Kind::kExpiry; });
    state_.add({.dot = stamp(), .kind = Part::Kind::kExpiry, .number = expire_ms});
    return true;
  }

  bool count(Part::Kind kind, std::string_view name, uint64_t increment) {
    state_.count(stamp(), kind, name, increment);
    return true;
  }

  bool remove_names() {
    const size_t removed = std::erase_if(
        state_.parts, [&](const Part& part) { return part.kind != Part::Kind::kExpiry && names_.contains(part.name); });
    if (!type_of(state_)) state_.parts.clear();
    return removed > 0;
  }

  // An element that is there gets a new dot too: so it outlives a concurrent removal.
  bool add_elements() {
    std::erase_if(state_.parts,
                  [&](const Part& part) { return part.kind != Part::Kind::kExpiry && names_.contains(part.name); });
    const bool fields = meaning_.effect == Effect::kSetFields;
    std::map<std::string_view, std::string_view> last;
    for (size_t i = 2; i < argv_.size(); i += fields ? 2 : 1) last[argv_[i]] = fields ? argv_[i + 1] : "";
    for (const auto& [name, value] : last)
      state_.add({stamp(), fields ? Part::Kind::kField : Part::Kind::kMember, std::string(name), std::string(value)});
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
    if (meaning_.effect == Effect::kResolve) return resolve();
    std::string context;
    Shown counts;
    for (const Part& part : state_.parts) {
      if (part.kind != Part::Kind::kExpiry) context += context_of(part.dot);
      if (part.is_count()) counts.take(part);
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

  // A value that was written since the context was read stays a sibling.
  const Versioned* resolve() {
    const size_t width = context_of({}).size();
    const std::string_view context = argv_[2];
    if (context.size() % width != 0 || context.find_first_not_of("0123456789abcdef") != std::string_view::npos) {
      reply_.error("ERR that is no context of CAIRN.SIBLINGS");
      return nullptr;
    }
    std::set<std::string_view> dots;
    for (size_t at = 0; at < context.size(); at += width) dots.insert(context.substr(at, width));
    std::erase_if(state_.parts, [&](const Part& part) { return dots.contains(context_of(part.dot)); });
    state_.add({.dot = stamp(), .value = std::string(argv_[3])});
    reply_.ok();
    return &state_;
  }

  const CommandSpec& spec_;
  const Argv argv_;
  const Meaning meaning_;
  Versioned state_;
  const KeyContext& context_;
  RespWriter& reply_;
  ScratchRows rows_;
  std::optional<ValueType> type_;  // none: the key is absent
  std::set<std::string_view> names_;
  std::string meta_key_;
};
}  // namespace

std::string merge_refusal(const CommandSpec& spec, Argv argv) {
  const bool one_key = spec.place == CommandPlace::kRange && spec.first_key == 1 && spec.last_key == 1 &&
                       (spec.flags & (kMovableKeys | kBlocking)) == 0;
  const bool reads = (spec.flags & kReadOnly) != 0 && (one_key || spec.place == CommandPlace::kScatter);
  const bool expressed = !is_internal(spec.name) && (reads || meaning_of(spec).effect != Effect::kNone);
  if (expressed && !has_condition(spec, argv)) return {};
  std::string what = expressed ? fmt::format("{} with these options", spec.name) : std::string(spec.name);
  if (is_internal(spec.name)) what = "this command";
  if (is_exec(spec) || &spec == &kWatchCommand) what = "a transaction";
  if ((spec.flags & kRunsScripts) != 0) what = "a script";
  return fmt::format("ERR {} cannot be expressed as a merge, and this keyspace has no single leader", what);
}

bool is_blind(const CommandSpec& spec, bool siblings) {
  return !siblings && meaning_of(spec).effect == Effect::kReplace;
}

std::string run_on_key(const CommandSpec& spec, Argv argv, std::string_view row, const KeyContext& context,
                       RespWriter& reply) {
  Stamp stamp;
  std::string_view text;
  const bool plain = is_replaced_row(row, stamp, text);
  if (plain && spec.name == "GET") {
    reply.bulk(text);
    return {};
  }
  const size_t start = reply.size();
  std::string next;
  if ((plain || row.empty()) && spec.name == "SET" && argv.size() == 3 && !context.siblings) {
    context.clock.observe(stamp.time);
    next = replaced_row({context.clock.next(context.now_ms), context.actor}, argv[2]);
    reply.ok();
  } else if (auto state = decode_row(row)) {
    KeyCommand command(spec, argv, std::move(*state), context, reply);
    if (const Versioned* after = command.run()) next = encode_row(*after);
  } else {
    reply.error(kCorruptRow);
  }
  if (next.size() <= std::max(kVersionedBytesMax, row.size())) return next;
  reply.rollback(start);
  reply.error(
      fmt::format("ERR a key of a keyspace without a single leader holds at most {} bytes", kVersionedBytesMax));
  return {};
}

}  // namespace cairn::server
