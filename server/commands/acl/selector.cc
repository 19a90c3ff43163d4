#include "server/commands/acl/selector.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <ranges>

#include "base/ascii.h"
#include "server/commands/rows/glob.h"
#include "server/resp/number.h"

namespace cairn::server::acl {
namespace {
constexpr size_t kPatternsMax = 10'000;  // The limit on key patterns, on channel patterns, and on database numbers.

bool has_whitespace_or_nul(std::string_view text) {
  return text.find_first_of({" \t\n\v\f\r\0", 7}) != std::string_view::npos;
}
// In Redis 7.0 no star matches the empty name.
bool acl_glob_matches(std::string_view pattern, std::string_view name) {
  return name.empty() ? pattern.empty() : glob_matches(pattern, name);
}
Error too_many_patterns_error(std::string_view what) {
  return rule_error(fmt::format("more than {} {}", kPatternsMax, what));
}
}  // namespace

std::string join_with_spaces(const Words& words) { return fmt::format("{}", fmt::join(words, " ")); }

Result<void> Selector::apply_rule(std::string_view rule, RuleSource source) {
  const std::string word = ascii_lower(rule);
  if (word == "allkeys" || word == "~*" || word == "resetkeys") {
    all_keys_ = word != "resetkeys";
    keys_.clear();
  } else if (word == "allchannels" || word == "&*" || word == "resetchannels") {
    all_channels_ = word != "resetchannels";
    channels_.clear();
  } else if (word == "alldbs") {
    databases_.reset();
  } else if (word == "resetdbs") {
    databases_.emplace();
  } else if (word == "allcommands" || word == "nocommands") {
    return commands_.apply_rule(word == "allcommands" ? "+@all" : "-@all", source);
  } else if (word.starts_with("db=")) {
    return set_allowed_databases(rule.substr(3));
  } else if (rule.starts_with('~') || rule.starts_with('%')) {
    return add_key_pattern_rule(rule);
  } else if (rule.starts_with('&')) {
    return add_channel_pattern(rule.substr(1));
  } else if ((rule.starts_with('+') || rule.starts_with('-')) && !has_whitespace_or_nul(rule)) {
    return commands_.apply_rule(rule, source);
  } else {
    return rule_error();
  }
  return {};
}

Result<void> Selector::add_key_pattern_rule(std::string_view rule) {
  if (all_keys_) {
    return rule_error(
        "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any effect. Try "
        "'resetkeys' to start with an empty list of patterns");
  }
  const size_t tilde = std::min(rule.find('~'), rule.size());
  uint8_t need = tilde == 0 ? kReadsAndWrites : kNames;
  for (const char letter : ascii_lower(tilde == 0 ? "" : rule.substr(1, tilde - 1))) {
    const uint8_t bit = letter == 'r' ? kReads : letter == 'w' ? kWrites : kNames;
    if ((bit & ~need) == 0) return rule_error();
    need |= bit;
  }
  const std::string_view text = rule.substr(std::min(tilde + 1, rule.size()));
  if (need == kNames || has_whitespace_or_nul(text)) return rule_error();
  const auto known = given_again(text) ? std::ranges::find(keys_, text, &KeyPattern::text) : keys_.end();
  if (known != keys_.end()) {
    known->need |= need;
    return {};
  }
  if (keys_.size() == kPatternsMax) return too_many_patterns_error("key patterns");
  keys_.push_back({std::string(text), need, text.ends_with('*') && text.find_first_of("*?[\\") + 1 == text.size()});
  return {};
}

Result<void> Selector::add_channel_pattern(std::string_view pattern) {
  if (all_channels_) {
    return rule_error(
        "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not have any effect. "
        "Try 'resetchannels' to start with an empty list of channels");
  }
  if (has_whitespace_or_nul(pattern)) return rule_error();
  if (given_again(pattern) && allows_channel(pattern, true)) return {};
  if (channels_.size() == kPatternsMax) return too_many_patterns_error("channel patterns");
  channels_.emplace_back(pattern);
  return {};
}

Result<void> Selector::set_allowed_databases(std::string_view list) {
  std::set<uint32_t> numbers;
  for (const auto part : std::views::split(list, ',')) {
    int64_t number = 0;
    if (!parse_integer({part.begin(), part.end()}, number)) return rule_error();
    if (number < 0 || number > INT32_MAX) return rule_error("The provided database ID is out of range");
    numbers.insert(static_cast<uint32_t>(number));
    if (numbers.size() > kPatternsMax) return too_many_patterns_error("databases");
  }
  if (numbers.empty()) return rule_error();
  databases_ = std::move(numbers);
  return {};
}

void Selector::remove_allowed_database(uint32_t number) {
  if (databases_) databases_->erase(number);
}

bool Selector::allows_key(std::string_view key, uint8_t need) const {
  return all_keys_ || std::ranges::any_of(keys_, [&](const KeyPattern& pattern) {
           if ((pattern.need & need) != need) return false;
           return pattern.is_prefix && !key.empty() ? key.starts_with(pattern.head())
                                                    : acl_glob_matches(pattern.text, key);
         });
}

bool Selector::allows_all_keys_with_prefix(std::string_view prefix, uint8_t need) const {
  return all_keys_ || std::ranges::any_of(keys_, [&](const KeyPattern& pattern) {
           return (pattern.need & need) == need && pattern.is_prefix && prefix.starts_with(pattern.head());
         });
}

bool Selector::allows_channel(std::string_view name, bool is_pattern) const {
  return all_channels_ || std::ranges::any_of(channels_, [&](const std::string& pattern) {
           return is_pattern ? pattern == name : acl_glob_matches(pattern, name);
         });
}

Words Selector::key_rule_strings() const {
  if (all_keys_) return {"~*"};
  Words all;
  for (const KeyPattern& pattern : keys_) {
    // A plain ~* would forget the patterns before it, and refuse those behind it.
    const bool plain = pattern.need == kReadsAndWrites && pattern.text != "*";
    const std::string_view letters = pattern.need == kReadsAndWrites ? "%RW" : pattern.need == kReads ? "%R" : "%W";
    all.push_back(fmt::format("{}~{}", plain ? "" : letters, pattern.text));
  }
  return all;
}

Words Selector::channel_rule_strings() const {
  if (all_channels_) return {"&*"};
  Words all;
  for (const std::string& pattern : channels_) all.push_back("&" + pattern);
  return all;
}

std::string Selector::database_rule_string() const {
  if (!databases_) return {};
  return databases_->empty() ? "resetdbs" : fmt::format("db={}", fmt::join(*databases_, ","));
}

Words Selector::to_rule_strings() const {
  Words all = key_rule_strings();
  if (!all_channels_) all.emplace_back("resetchannels");
  std::ranges::move(channel_rule_strings(), std::back_inserter(all));
  if (databases_) all.push_back(database_rule_string());
  std::ranges::move(commands_.to_rule_strings(), std::back_inserter(all));
  return all;
}

}  // namespace cairn::server::acl
