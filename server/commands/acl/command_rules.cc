#include "server/commands/acl/command_rules.h"

#include <algorithm>

#include "base/ascii.h"
#include "server/commands/acl/foreign_names.h"
#include "server/commands/info/command_info.h"

namespace cairn::server::acl {
namespace {
constexpr std::string_view kUnknownName = "Unknown command or category name in ACL";

// Before Cairn had JSON documents and Bloom filters, it stored rules with any name of those modules.
Result<void> check_unimplemented_name_in_rule(std::string_view name, RuleSource source) {
  if (source == RuleSource::kStored && (name.starts_with("json.") || name.starts_with("bf."))) return {};
  if (!is_unimplemented_command_name(name)) return rule_error(kUnknownName);
  return {};
}
}  // namespace

size_t command_table_index_of(const Invocation& command) {
  static const std::span<const CommandSpec> commands = command_table();
  return command.subcommand == nullptr
             ? static_cast<size_t>(command.spec - commands.data())
             : commands.size() + static_cast<size_t>(command.subcommand - subcommand_table().data());
}

Error rule_error(std::string_view reason) { return {ErrorCode::kInvalidArgument, std::string(reason)}; }

Result<void> CommandRules::apply_rule(std::string_view rule, RuleSource source) {
  const std::string lower = ascii_lower(rule);
  const std::string_view name = std::string_view(lower).substr(1);
  const bool allowed = rule.front() == '+';
  if (name == "@all") {
    *this = {};
    from_all_ = allowed;
    if (allowed) allowed_.set();
    return {};
  }
  if (name.starts_with('@')) {
    const std::optional<uint32_t> category = find_category(name.substr(1));
    if (!category) CAIRN_TRY_VOID(check_unimplemented_name_in_rule(name, source));
    static const std::vector<Invocation> all = with_subcommands(command_table());
    for (const Invocation& one : all) {
      if (((one.subcommand != nullptr ? one.subcommand->categories : one.spec->categories) & category.value_or(0)) != 0)
        set_command_allowed(one, allowed);
    }
  } else if (const Result<void> applied = apply_command_name_rule(name, allowed, source); !applied) {
    return applied;
  }
  append_and_simplify_rules(lower);
  return {};
}

Result<void> CommandRules::apply_command_name_rule(std::string_view name, bool allowed, RuleSource source) {
  const auto find = [](std::string_view full) {
    const std::vector<Invocation> found = find_named(Argv(&full, 1));
    return found.empty() ? Invocation() : found.front();
  };
  const size_t bar = allowed ? name.rfind('|') : std::string_view::npos;
  Invocation command = find(name.substr(0, bar));
  if (command.spec != nullptr && bar != std::string_view::npos) {
    if (command.subcommand != nullptr) return rule_error("Allowing first-arg of a subcommand is not supported");
    if (bar + 1 == name.size()) return rule_error();
    if (!has_subcommands(*command.spec)) {
      first_arguments_[command_table_index_of(command)].emplace(name.substr(bar + 1));
      return {};
    }
    command = find(name);
  }
  if (command.spec == nullptr) return check_unimplemented_name_in_rule(name, source);
  set_command_allowed(command, allowed);
  return {};
}

void CommandRules::set_command_allowed(const Invocation& command, bool allowed) {
  allowed_.set(command_table_index_of(command), allowed);
  first_arguments_.erase(command_table_index_of(command));
  if (command.subcommand != nullptr || !has_subcommands(*command.spec)) return;
  for (const SubcommandSpec& sub : subcommands_of(*command.spec))
    allowed_.set(command_table_index_of({command.spec, &sub, {}}), allowed);
}

// A rule makes the earlier ones of its name needless. Leading rules that change nothing go too.
void CommandRules::append_and_simplify_rules(const std::string& rule) {
  const std::string name = rule.substr(1), below = name + "|";
  const bool of_category = name.starts_with('@'), nested = name.contains('|');
  std::erase_if(rules_, [&](std::string_view earlier) {
    return earlier.substr(1) == name || (!of_category && !nested && earlier.substr(1).starts_with(below));
  });
  rules_.push_back(rule);
  const auto changes = [this](const std::string& one) { return one.starts_with('+') != from_all_; };
  rules_.erase(rules_.begin(), std::ranges::find_if(rules_, changes));
}

bool CommandRules::allows_first_argument(const Invocation& command) const {
  const auto found = first_arguments_.find(command_table_index_of(command));
  return found != first_arguments_.end() && command.argv.size() > 1 &&
         std::ranges::any_of(found->second, [&](const std::string& first) {
           return first.size() == command.argv[1].size() && first == ascii_lower(command.argv[1]);
         });
}

std::vector<std::string> CommandRules::to_rule_strings() const {
  std::vector<std::string> all{from_all_ ? "+@all" : "-@all"};
  all.insert(all.end(), rules_.begin(), rules_.end());
  return all;
}

}  // namespace cairn::server::acl
