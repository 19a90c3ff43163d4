#include "server/cli/table_parser.h"

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <algorithm>

#include "base/assert.h"
#include "base/version.h"
#include "config/node_config.h"
#include "server/cli/command_words.h"
#include "server/cli/parts/terminal_text.h"
#include "server/daemon/daemon.h"
#include "server/http/argument_units.h"

namespace cairn::server {
namespace {

int print_command_line_error(std::string_view why) {
  fmt::print(stderr, "cairnd: {}\n", terminal_text(why));
  return kExitConfiguration;
}

// Returns the unit in which the command reads a length of time, as a name for number_in_unit_of(). Empty: the argument
// is no such number.
std::string_view time_unit_of(const CliArgument& argument) {
  if (argument.value == "SECONDS") return "seconds";
  return argument.value == "MS" || argument.value == "S" || argument.name.ends_with("-ms") ? "_ms" : "";
}

void register_cli11_argument(CLI::App& app, const CliCommand& command, const CliArgument& argument) {
  const std::string name(argument.name);
  // CLI11 2.4 refuses an argument with the name of an option, and then no command runs. Older releases accept it.
  CAIRN_ASSERT(is_option(argument) || !std::ranges::contains(command.arguments, "--" + name, &CliArgument::name));
  const std::string help =
      fmt::format("{}{}", argument.help, time_unit_of(argument).empty() ? "" : "; takes units, as in 90s or 5m");
  CLI::Option* option = argument.value.empty() ? app.add_flag(name, help) : app.add_option(name, help);
  option->required(argument.required);
  if (!argument.value.empty()) option->type_name(std::string(argument.value));
  if (argument.many) option->take_all();
  // An option with many values takes all further words too, where no other argument could be meant.
  const bool alone = std::ranges::all_of(command.arguments, is_option);
  if (argument.many && (alone || !is_option(argument))) option->expected(1, -1)->allow_extra_args();
  if (!argument.choices.empty())
    option->check(CLI::IsMember(std::vector<std::string>(argument.choices.begin(), argument.choices.end())));
}

// Replaces a length of time such as 90s or 5m by the plain number that the command reads.
Result<void> convert_time_with_unit(const CliArgument& argument, std::string& text) {
  const std::string_view unit = time_unit_of(argument);
  if (unit.empty() || text.empty() || std::isalpha(static_cast<unsigned char>(text.back())) == 0) return {};
  if (text == "default" && argument.value.ends_with("|default")) return {};
  const Result<uint64_t> number = number_in_unit_of(unit, text);
  if (!number)
    return Error{ErrorCode::kInvalidArgument, fmt::format("{} '{}' {}", argument.name, text, number.error().message)};
  text = argument.value == "S" ? fmt::format("{}", static_cast<double>(*number) / 1000) : std::to_string(*number);
  return {};
}

using CommandApps = std::vector<std::pair<const CliCommand*, const CLI::App*>>;

void register_cli11_subcommands(CLI::App& parent, const CliTable& table, std::string_view group, CommandApps& apps) {
  parent.require_subcommand(1);
  for (const CliCommand* command : direct_subcommands_of(table, group)) {
    CLI::App* app = parent.add_subcommand(std::string(last_word(command->name)), std::string(command->summary));
    for (const CliArgument& argument : command->arguments) register_cli11_argument(*app, *command, argument);
    if (command->takes_settings) app->footer("Every key of the configuration is an option too: --KEY=VALUE.");
    if (command->run) apps.emplace_back(command, app);
    if (!command->run) register_cli11_subcommands(*app, table, command->name, apps);
  }
}

}  // namespace

int run_command_line(const CliTable& table, const std::vector<std::string>& words) {
  std::vector<std::string_view> keys;
  for (const config::KeySpec& key : config::key_specs()) keys.push_back(key.name);
  const Result<CommandWords> sorted = classify_command_line(table, words, keys);
  if (!sorted) return print_command_line_error(sorted.error().message);

  CLI::App root{"Cairn: the Redis API with a replicated, durable, larger-than-memory store", "cairnd"};
  root.set_version_flag("--version", std::string(kVersion));
  CommandApps apps;
  register_cli11_subcommands(root, table, {}, apps);
  try {
    root.parse(std::vector<std::string>(sorted->words.rbegin(), sorted->words.rend()));
  } catch (const CLI::ParseError& error) {
    if (error.get_exit_code() == 0) return root.exit(error);
    return print_command_line_error(fmt::format("{}. --help tells more", error.what()));
  }
  const auto& [command, app] = *std::ranges::find_if(apps, [](const auto& one) { return one.second->parsed(); });
  CliInput input{{}, sorted->settings};
  for (const CliArgument& argument : command->arguments) {
    const CLI::Option* option = app->get_option(std::string(argument.name));
    if (option->count() == 0) continue;
    if (!argument.value.empty()) {
      std::vector<std::string> values = option->results();
      if (const Result<void> converted =
              values.empty() ? Result<void>() : convert_time_with_unit(argument, values.back());
          !converted)
        return print_command_line_error(converted.error().message);
      input.given.emplace(argument.name, std::move(values));
    } else if (bool set = false; !CLI::detail::lexical_cast(option->results().back(), set)) {
      return print_command_line_error(fmt::format("{} takes no value but true or false", argument.name));
    } else if (set) {
      input.given[std::string(argument.name)] = {"true"};
    }
  }
  return command->run(input);
}

}  // namespace cairn::server
