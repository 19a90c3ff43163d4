#include "server/transfer/replay/omission.h"

#include <algorithm>

#include "base/ascii.h"
#include "base/assert.h"
#include "server/commands/dump/module_parts.h"
#include "server/commands/keys.h"
#include "server/transfer/replay_action.h"

namespace cairn::server::transfer {
namespace {
constexpr std::string_view kMadeFromLeftOut = "a value that was made from a key that is left out";

bool equals_any_ignoring_case(std::string_view name, std::initializer_list<std::string_view> names) {
  return std::ranges::any_of(names, [&](std::string_view one) { return equals_ignoring_case(name, one); });
}

// How a command uses one of its keys.
struct KeyUse {
  std::string key;
  bool reads = true;  // The outcome depends on the value that the key had.
  bool writes = true;
};

std::vector<KeyUse> classify_key_reads_and_writes(const CommandSpec& spec, const Words& words) {
  const std::vector<std::string_view> argv(words.begin(), words.end());
  const auto has_word = [&](size_t from, std::string_view word) {
    const auto is_it = [&](std::string_view one) { return equals_ignoring_case(one, word); };
    return from < argv.size() && std::ranges::any_of(Argv(argv).subspan(from), is_it);
  };
  // A source passes these on only if their conditions have held. KEEPTTL needs the expiry that the key had.
  const bool replaces_all = equals_any_ignoring_case(spec.name, {"SET", "GETSET", "MSETEX"}) && !has_word(3, "KEEPTTL");
  const std::string_view first = spec.key_flags, others = first.substr(first.rfind('|') + 1);
  std::vector<KeyUse> uses;
  for_each_key(spec, argv, [&](std::string_view key) {
    const std::string_view flags = uses.empty() ? first : others;
    const bool replaced = spec.name == "MSETEX" || spec.name == "SET"
                              ? replaces_all
                              : flags.starts_with("OW") || replaces_all || (uses.empty() && spec.name == "SINTERSTORE");
    uses.push_back({std::string(key), !replaced, !flags.starts_with("RO")});
  });
  return uses;
}

// The cluster lacks the old value, so it could not judge a condition on it.
void strip_set_condition_options(const CommandSpec& spec, Words& words) {
  if (spec.name != "SET" && spec.name != "MSETEX") return;
  size_t at = spec.name == "SET" ? 3 : 2 + 2 * std::strtoull(words[1].c_str(), nullptr, 10);
  while (at < words.size()) {
    const size_t count = equals_any_ignoring_case(words[at], {"IFEQ", "IFNE", "IFDEQ", "IFDNE"})
                             ? 2
                             : equals_any_ignoring_case(words[at], {"XX"});
    const auto from = words.begin() + static_cast<ptrdiff_t>(at);
    words.erase(from, from + static_cast<ptrdiff_t>(std::min(count, words.size() - at)));
    at += count == 0;
  }
}

class Omission {
 public:
  Omission(LeftOutKeys& left_out, uint64_t database, const CommandSpec& spec, Words words)
      : left_out_(left_out),
        database_(database),
        spec_(spec),
        words_(std::move(words)),
        uses_(classify_key_reads_and_writes(spec, words_)) {}

  Words run(const std::string& objection) {
    forget_vanished_foreign_keys();
    if (equals_any_ignoring_case(spec_.name, {"DEL", "UNLINK", "GETDEL", "DELEX", "DELIFEQ"})) return pass_on();
    if (deletes_document() && (is_left_out(words_[1]) || !objection.empty())) return forget_document();
    if (equals_any_ignoring_case(spec_.name, {"RENAME", "RENAMENX", "COPY"}) &&
        (!objection.empty() || is_left_out(words_[1])))
      return leave_out_destination(objection);
    if (!objection.empty()) return leave_out_written_keys(objection);
    if (!reads_left_out_key()) return pass_on();
    if (spec_.name == "TS.MADD") return without_left_out_series();
    if (Words half = half_of_move(); !half.empty()) return half;
    return leave_out_written_keys(std::string(kMadeFromLeftOut));
  }

 private:
  bool is_left_out(std::string_view key) const { return left_out_.find_skip_reason(database_, key) != nullptr; }

  bool deletes_document() const {
    return equals_any_ignoring_case(spec_.name, {"JSON.DEL", "JSON.FORGET"}) &&
           (words_.size() == 2 || words_[2] == "$" || words_[2] == ".");
  }
  Words forget_document() {
    left_out_.remove(database_, words_[1]);
    return {"DEL", words_[1]};
  }

  // These commands overwrite a key of any type with a string.
  bool sets_any_type() const { return spec_.name == "SET" || spec_.name == "MSETEX"; }

  // A key may have been left out for its type, such as a Redis array. If the source now runs a command of another type
  // on it, the old value must be gone, so the key is imported again.
  void forget_vanished_foreign_keys() {
    constexpr uint64_t kOfAnyOrModuleType = kAclKeyspace | kAclScripting | kAclTimeSeries | kAclJson;
    if ((spec_.categories & kOfAnyOrModuleType) != 0 || reads_by_pattern(spec_)) return;
    for (const KeyUse& use : uses_) {
      const std::string* reason = left_out_.find_skip_reason(database_, use.key);
      if (use.reads && reason != nullptr && (reason->starts_with(rdb::kModuleData) || *reason == kRedisArray) &&
          !sets_any_type())
        left_out_.remove(database_, use.key);
    }
  }

  bool reads_left_out_key() const {
    const std::vector<std::string_view> argv(words_.begin(), words_.end());
    return std::ranges::any_of(uses_, [&](const KeyUse& use) { return use.reads && is_left_out(use.key); }) ||
           std::ranges::any_of(sort_pattern_prefixes(spec_, argv),
                               [&](std::string_view head) { return left_out_.has_key_with_prefix(database_, head); });
  }

  // Handles a command that deletes or replaces all of its left-out keys, and so can be sent to the cluster.
  Words pass_on() {
    for (const KeyUse& use : uses_) {
      if (!is_left_out(use.key)) continue;
      left_out_.remove(database_, use.key);
      strip_set_condition_options(spec_, words_);
    }
    return std::move(words_);
  }

  Words leave_out_destination(const std::string& objection) {
    const std::string* known = left_out_.find_skip_reason(database_, words_[1]);
    std::string reason = known != nullptr ? *known : objection;
    if (spec_.name != "COPY") left_out_.remove(database_, words_[1]);
    left_out_.add(database_, words_[2], std::move(reason));
    return spec_.name == "COPY" ? Words{"DEL", words_[2]} : Words{"DEL", words_[1], words_[2]};
  }

  Words leave_out_written_keys(const std::string& reason) {
    Words deletion{"DEL"};
    for (const KeyUse& use : uses_) {
      const bool known = is_left_out(use.key);
      if (!use.writes || (known && use.reads && !sets_any_type())) continue;
      left_out_.add(database_, use.key, reason);
      if (!known) deletion.push_back(use.key);
    }
    return deletion.size() > 1 ? deletion : Words();
  }

  Words without_left_out_series() {
    constexpr size_t kSampleWords = 3;
    Words kept{words_[0]};
    for (size_t at = 1; at + kSampleWords <= words_.size(); at += kSampleWords) {
      if (!is_left_out(words_[at])) std::ranges::copy(std::span(words_).subspan(at, kSampleWords), back_inserter(kept));
    }
    return kept.size() > 1 ? kept : Words();
  }

  // If an element moves between two keys and one of them is left out, the other one can often still have its change.
  Words half_of_move() const {
    if (uses_.size() != 2) return {};
    const std::string &from = uses_[0].key, &to = uses_[1].key;
    if (spec_.name == "SMOVE" && !is_left_out(to)) return {"SADD", to, words_[3]};
    if (is_left_out(from)) return {};
    if (spec_.name == "SMOVE") return {"SREM", from, words_[3]};
    if (spec_.name == "RPOPLPUSH") return {"RPOP", from};
    if (spec_.name == "LMOVE") return {equals_ignoring_case(words_[3], "LEFT") ? "LPOP" : "RPOP", from};
    return {};
  }

  LeftOutKeys& left_out_;
  const uint64_t database_;
  const CommandSpec& spec_;
  Words words_;
  const std::vector<KeyUse> uses_;
};
}  // namespace

Words omit_left_out_keys(LeftOutKeys& left_out, uint64_t database, const CommandSpec& spec, Words words,
                         const std::string& unsupported_reason) {
  if (unsupported_reason.empty() && left_out.empty()) return words;
  return Omission(left_out, database, spec, std::move(words)).run(unsupported_reason);
}

Words omit_keys_of_unsupported_command(LeftOutKeys& left_out, uint64_t database, const Words& words,
                                       const Words& named_keys) {
  if (!can_omit_by_name(words)) {
    CAIRN_ASSERT_MSG(!named_keys.empty(), "a command would be skipped although its keys are unknown");
    for (const std::string& key : named_keys)
      left_out.add(database, key, "a value that was used by the command " + quote_and_truncate_name(words[0]));
    return named_keys;
  }
  const std::string name = ascii_lower(words[0]), type = unsupported_type_of_command(name);
  if (type.empty() || left_out.find_skip_reason(database, words[1]) != nullptr) return {};
  const bool of_document = name.starts_with("json.");
  left_out.add(database, words[1],
               of_document ? "a JSON document that was changed by " + quote_and_truncate_name(words[0]) : type);
  return of_document ? Words{words[1]} : Words();
}

}  // namespace cairn::server::transfer
