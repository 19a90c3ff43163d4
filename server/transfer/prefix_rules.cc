#include "server/transfer/prefix_rules.h"

#include <cstdlib>

#include "server/commands/command.h"
#include "server/commands/keys.h"
#include "server/transfer/target.h"

namespace cairn::server::transfer {

Result<PrefixRules> PrefixRules::fetch(Target& target) {
  CAIRN_TRY(const std::string reply, target.send_and_await_reply(0, {"CAIRN.IMPORT", "RULES"}));
  CAIRN_TRY(const std::vector<std::string> words, flatten_reply(reply));
  const auto number = [&](size_t at) { return std::strtoull(words[at].c_str(), nullptr, 10); };
  PrefixRules all;
  for (size_t at = 0; at + 2 < words.size(); at += 3) all.rules_.push_back({words[at], number(at + 1), number(at + 2)});
  return all;
}

uint64_t PrefixRules::holder_of(uint64_t database, std::string_view key) const {
  for (const Rule& rule : rules_) {
    if (rule.from == database && key.starts_with(rule.prefix)) database = rule.to;
  }
  return database;
}

std::set<uint64_t> PrefixRules::holders_behind(uint64_t database) const {
  std::set<uint64_t> holders;
  for (const Rule& rule : rules_) holders.insert(holder_of(database, rule.prefix));
  holders.erase(database);
  return holders;
}

Result<void> PrefixRules::check_stays_in_one_keyspace(uint64_t database, const CommandSpec& spec,
                                                      std::span<const std::string> words) const {
  if (rules_.empty()) return {};
  const std::vector<std::string_view> argv(words.begin(), words.end());
  std::set<uint64_t> holders;
  for_each_key(spec, argv, [&](std::string_view key) { holders.insert(holder_of(database, key)); });
  // Keys that a command does not declare would be looked for in the keyspace of the declared ones.
  if (spec.place == CommandPlace::kScript || reads_by_pattern(spec)) holders.insert(database);
  if (holders.size() <= 1) return {};
  return Error{ErrorCode::kUnsupported,
               "a prefix rule sends only some of its keys to another keyspace. Import without that rule, and then move "
               "the keys with `cairnd keyspace create --move-keys`"};
}

}  // namespace cairn::server::transfer
