#include "server/cli/table_parser.h"

#include <fmt/format.h>

#include <CLI/CLI.hpp>

#include "base/version.h"
#include "config/node_config.h"
#include "server/cli/command_words.h"
#include "server/cli/parts/terminal_text.h"
#include "server/daemon/daemon.h"

namespace cairn::server {
namespace {

int print_command_line_error(std::string_view why) {
  fmt::print(stderr, "cairnd: {}\n", terminal_text(why));
  return kExitConfiguration;
}

void register_cli11_argument(CLI::App& app, const CliCommand& command, const CliArgument& argument) {
  const std::string name(argument.name), help(argument.help);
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
      input.given.emplace(argument.name, option->results());
    } else if (bool set = false; !CLI::detail::lexical_cast(option->results().back(), set)) {
      return print_command_line_error(fmt::format("{} takes no value but true or false", argument.name));
    } else if (set) {
      input.given[std::string(argument.name)] = {"true"};
    }
  }
  return command->run(input);
}

}  // namespace cairn::server
