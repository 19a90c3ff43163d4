// The commands that a selector allows. Pure.
#pragma once

#include <bitset>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "server/commands/command.h"

namespace cairn::server::acl {

inline constexpr size_t kCommandsMax = 1024;  // Subcommands count as commands of their own.
// A unique number for the command or subcommand, below kCommandsMax. Requires: the command is known.
size_t command_table_index_of(const Invocation& command);

// Here and in all of this folder, the message of a rule's error is the reason that ACL SETUSER gives.
Error rule_error(std::string_view reason = "Syntax error");

// A stored rule may have any name that a release has ever accepted.
enum class RuleSource : uint8_t { kClient, kStored };

// The commands that an ACL selector allows. The rules are kept as text, so `+@read` also covers commands that later
// builds add.
class CommandRules {
 public:
  // Applies one ACL rule, such as `+name`, `-name|subcommand`, `+name|first` or `+@category`. A name of foreign_names.h
  // is kept as text, so the rule holds if a later build gets that command.
  Result<void> apply_rule(std::string_view rule, RuleSource source);

  bool allows(const Invocation& command) const {
    return allowed_[command_table_index_of(command)] || allows_first_argument(command);
  }
  bool allows_all() const { return from_all_ && allowed_.all(); }
  std::vector<std::string> to_rule_strings() const;

 private:
  bool allows_first_argument(const Invocation& command) const;
  Result<void> apply_command_name_rule(std::string_view name, bool allowed, RuleSource source);
  void set_command_allowed(const Invocation& command, bool allowed);
  void append_and_simplify_rules(const std::string& rule);

  bool from_all_ = false;
  std::vector<std::string> rules_;  // The rules since the last +@all or -@all, in lower case.
  std::bitset<kCommandsMax> allowed_;
  // The first arguments that rules allow, by the command_table_index_of() their command.
  std::map<size_t, std::set<std::string>> first_arguments_;
};

}  // namespace cairn::server::acl
