// One set of rights: commands, keys, channels and databases. A command needs one selector that allows all of it. Pure.
#pragma once

#include <functional>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "server/commands/acl/command_rules.h"

namespace cairn::server::acl {

// The permissions that a command needs on a key, as bits. kNames, as for STRLEN or EXISTS, is satisfied by any key
// pattern that matches, whether it grants reading or writing.
enum Need : uint8_t { kNames = 0, kReads = 1, kWrites = 2, kReadsAndWrites = 3 };

using Words = std::vector<std::string>;
std::string join_with_spaces(const Words& words);  // Joins the words with blanks.

class Selector {
 public:
  Result<void> apply_rule(std::string_view rule, RuleSource source);

  const CommandRules& commands() const { return commands_; }
  bool allows_key(std::string_view key, uint8_t need) const;
  // Whether one pattern allows all keys with this prefix.
  bool allows_all_keys_with_prefix(std::string_view prefix, uint8_t need) const;
  // A subscriber's pattern must equal an allowed one.
  bool allows_channel(std::string_view name, bool is_pattern) const;
  bool allows_database(uint32_t number) const { return !databases_ || databases_->contains(number); }
  bool allows_all() const { return commands_.allows_all() && all_keys_ && all_channels_ && !databases_; }

  const std::optional<std::set<uint32_t>>& databases() const { return databases_; }  // None: all databases are allowed.
  void remove_allowed_database(uint32_t number);

  // The first three give parts of ACL GETUSER. to_rule_strings() gives all rules that turn a new selector into this
  // one.
  Words key_rule_strings() const;
  Words channel_rule_strings() const;
  std::string database_rule_string() const;  // Empty: all databases are allowed.
  Words to_rule_strings() const;

 private:
  struct KeyPattern {
    std::string text;
    uint8_t need = kNames;
    bool is_prefix = false;  // The pattern's only wildcard is a star at its end.
    std::string_view head() const { return std::string_view(text).substr(0, text.size() - 1); }
  };

  Result<void> add_key_pattern_rule(std::string_view rule);
  Result<void> add_channel_pattern(std::string_view pattern);
  Result<void> set_allowed_databases(std::string_view list);
  bool given_again(std::string_view pattern) { return !seen_.insert(std::hash<std::string_view>()(pattern)).second; }

  CommandRules commands_;
  bool all_keys_ = false, all_channels_ = false;
  std::vector<KeyPattern> keys_;
  Words channels_;
  std::set<size_t> seen_;  // The hashes of all patterns that were given, so that a new one needs no search.
  std::optional<std::set<uint32_t>> databases_;
};

}  // namespace cairn::server::acl
