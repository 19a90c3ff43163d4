#include "server/cli/command_words.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <ranges>

#include "base/edit_distance.h"

namespace cairn::server {
namespace {

constexpr size_t kLettersCompared = 64;

// Returns the name most similar to `word`. An abbreviation counts as similar. Requires: `names` is not empty.
std::string nearest_word(std::string_view word, const std::vector<std::string>& names) {
  return std::ranges::min(names, {}, [&](const std::string& name) {
    return word.size() > 2 && name.starts_with(word) ? 0 : edit_distance(word.substr(0, kLettersCompared), name);
  });
}

// Each line has words that mean the same to people who come from other programs.
constexpr auto kSynonyms = std::to_array<std::string_view>({
    "delete decommission revoke remove rm del drop destroy forget",
    "list ls",
    "show status get describe info inspect",
    "create add new make",
    "set create add",
    "set change update edit alter modify",
    "cancel abort stop kill",
    "resume undrain uncordon",
    "drain cordon",
    "--replication-factor --replicas --copies --rf",
    "--ranges --shards --partitions",
    "--consensus --protocol",
    "--max-bytes --maxmemory --size",
    "--eviction --maxmemory-policy --policy",
    "--yes --force",
    "--address --addr --host --url --server --endpoint",
});

// Returns the name that the user may have meant: a synonym, or one that differs by a typo. Empty: none is close, and
// a guess could lead to a command with the opposite effect.
std::string intended_word(std::string_view word, const std::vector<std::string>& names) {
  for (const std::string_view line : kSynonyms) {
    std::vector<std::string_view> synonyms;
    for (const auto one : std::views::split(line, ' ')) synonyms.emplace_back(one);
    const auto known = std::ranges::find_first_of(synonyms, names);
    if (known != synonyms.end() && std::ranges::count(synonyms, word) != 0) return std::string(*known);
  }
  const std::string nearest = nearest_word(word, names);
  const size_t letters = word.size() - std::min(word.size(), word.find_first_not_of('-'));
  const size_t typos_max = letters < 8 ? 1 : 2;
  const bool is_abbreviation = letters > 2 && nearest.starts_with(word);
  return is_abbreviation || edit_distance(word.substr(0, kLettersCompared), nearest) <= typos_max ? nearest : "";
}

std::string command_with_program_name(std::string_view command) {
  return command.empty() ? "cairnd" : fmt::format("cairnd {}", command);
}

Error unknown_cli_command_error(const CliTable& table, std::string_view group, const std::string& word) {
  std::vector<std::string> names;
  for (const CliCommand* command : direct_subcommands_of(table, group)) names.emplace_back(last_word(command->name));
  const std::string program = command_with_program_name(group);
  std::string nearest = intended_word(word, names);
  if (!nearest.empty()) nearest = fmt::format("{} {}", program, nearest);
  const auto is_word = [&](const CliCommand& command) { return last_word(command.name) == word; };
  if (group.empty() && std::ranges::count_if(table, is_word) == 1)
    nearest = command_with_program_name(std::ranges::find_if(table, is_word)->name);
  return {ErrorCode::kInvalidArgument,
          fmt::format("there is no command `{} {}`{}. `{} --help` lists them", program, word,
                      nearest.empty() ? "" : fmt::format("; the nearest one is `{}`", nearest), program)};
}

const CliArgument* option_named(const CliCommand& command, std::string_view name) {
  const auto found = std::ranges::find(command.arguments, name, &CliArgument::name);
  return found == command.arguments.end() ? nullptr : &*found;
}

Error unknown_cli_option_error(const CliTable& table, const CliCommand& command, const std::string& name,
                               const std::string& nearest) {
  if (std::ranges::count(command.fixed, name) > 0) {
    return {ErrorCode::kInvalidArgument,
            fmt::format("`{}` cannot change {}: that stays as it was created; the fixed ones are {}{}",
                        command_with_program_name(command.name), name, fmt::join(command.fixed, ", "),
                        name == "--sharding" || name == "--consensus" ? ". Use `cairnd keyspace convert`"
                        : name == "--number"                          ? ". Use `cairnd keyspace renumber`"
                                                                      : "")};
  }
  std::string text = fmt::format("`{}` has no option {}; ", command_with_program_name(command.name), name);
  if (const size_t space = command.name.rfind(' '); space != std::string_view::npos) {
    for (const CliCommand* other : direct_subcommands_of(table, command.name.substr(0, space))) {
      if (option_named(*other, name) != nullptr)
        return {ErrorCode::kInvalidArgument, text + fmt::format("`{}` has it", command_with_program_name(other->name))};
    }
  }
  return {ErrorCode::kInvalidArgument,
          text + (nearest.empty() ? "--help lists its options" : "the nearest one is " + nearest)};
}

// From `at` on, the words are the arguments of `command`.
Result<CommandWords> classify_arguments(const CliTable& table, const CliCommand& command,
                                        const std::vector<std::string>& words, size_t at,
                                        const std::vector<std::string_view>& keys) {
  std::vector<std::string> names{"--help"};
  for (const CliArgument& argument : command.arguments) {
    if (is_option(argument)) names.emplace_back(argument.name);
  }
  const size_t options = names.size();
  for (size_t i = 0; command.takes_settings && i < keys.size(); ++i) names.push_back(fmt::format("--{}", keys[i]));
  CommandWords sorted{{words.begin(), words.begin() + static_cast<ptrdiff_t>(at)}, {}};
  for (bool plain = false; at < words.size(); ++at) {
    const std::string& word = words[at];
    const std::string name = word.substr(0, word.find('='));
    const bool next_is_value = name == word && at + 1 < words.size();
    plain = plain || word == "--";
    const CliArgument* known = option_named(command, name);
    if (plain || !word.starts_with("--") || word == "--help" || known != nullptr) {
      sorted.words.push_back(word);
      if (!plain && known != nullptr && is_option(*known) && !known->value.empty() && next_is_value)
        sorted.words.push_back(words[++at]);
      continue;
    }
    // Misspelt configuration keys are reported later, by the configuration loader.
    const auto is_nearest_to_key = [&] {
      return static_cast<size_t>(std::ranges::find(names, nearest_word(name, names)) - names.begin()) >= options;
    };
    if (!command.takes_settings || !(name.contains('.') || is_nearest_to_key()))
      return unknown_cli_option_error(table, command, name, intended_word(name, names));
    sorted.settings.emplace_back(name.substr(2), name != word    ? word.substr(name.size() + 1)
                                                 : next_is_value ? words[++at]
                                                                 : "");
  }
  return sorted;
}

}  // namespace

std::vector<const CliCommand*> direct_subcommands_of(const CliTable& table, std::string_view group) {
  std::vector<const CliCommand*> found;
  for (const CliCommand& command : table) {
    const size_t space = command.name.rfind(' ');
    if (command.name.substr(0, space == std::string_view::npos ? 0 : space) == group) found.push_back(&command);
  }
  return found;
}

Result<CommandWords> classify_command_line(const CliTable& table, const std::vector<std::string>& words,
                                           const std::vector<std::string_view>& keys) {
  std::string_view group;
  for (size_t at = 0; at < words.size(); ++at) {
    const std::string& word = words[at];
    if (word == "--help" || word == "-h" || (word == "--version" && at == 0)) return CommandWords{words, {}};
    if (word.starts_with('-')) {
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("`{}` has no option {}; options come after the command. `{} --help` lists them",
                               command_with_program_name(group), word.substr(0, word.find('=')),
                               command_with_program_name(group))};
    }
    const std::vector<const CliCommand*> choices = direct_subcommands_of(table, group);
    const auto chosen =
        std::ranges::find(choices, word, [](const CliCommand* command) { return last_word(command->name); });
    if (chosen == choices.end()) return unknown_cli_command_error(table, group, word);
    if ((*chosen)->run) return classify_arguments(table, **chosen, words, at + 1, keys);
    group = (*chosen)->name;
  }
  std::vector<std::string_view> names;
  for (const CliCommand* command : direct_subcommands_of(table, group)) names.push_back(last_word(command->name));
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("`{}` needs one of the commands {}. `{} --help` explains them",
                           command_with_program_name(group), fmt::join(names, ", "), command_with_program_name(group))};
}

}  // namespace cairn::server
