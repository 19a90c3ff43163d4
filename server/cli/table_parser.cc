#include "server/cli/table_parser.h"

#include <CLI/CLI.hpp>

#include "server/daemon/daemon.h"

namespace cairn::server {
namespace {

CLI::App* app_of(CLI::App& root, std::string_view name) {
  const size_t space = name.rfind(' ');
  CLI::App* above = space == std::string_view::npos ? &root : app_of(root, name.substr(0, space));
  const std::string last(name.substr(space + 1));
  for (CLI::App* known : above->get_subcommands({}))
    if (known->get_name() == last) return known;
  return above->add_subcommand(last);
}

}  // namespace

bool parse_settings(const std::vector<std::string>& extras,
                    std::vector<std::pair<std::string, std::string>>& settings) {
  for (size_t i = 0; i < extras.size(); ++i) {
    const std::string& arg = extras[i];
    if (!arg.starts_with("--") || arg.size() < 3) {
      std::fprintf(stderr, "cairnd: unexpected argument '%s'\n", arg.c_str());
      return false;
    }
    const size_t equals = arg.find('=');
    if (equals != std::string::npos) {
      settings.emplace_back(arg.substr(2, equals - 2), arg.substr(equals + 1));
    } else if (i + 1 < extras.size()) {
      settings.emplace_back(arg.substr(2), extras[++i]);
    } else {
      settings.emplace_back(arg.substr(2), "");
    }
  }
  return true;
}

void add_commands(CLI::App& app, const CliTable& table) {
  for (const CliCommand& command : table) {
    CLI::App* sub = app_of(app, command.name)->description(std::string(command.summary));
    sub->allow_extras(command.takes_settings);
    if (!command.run) sub->require_subcommand(1);
    for (const CliArgument& argument : command.arguments) {
      const std::string name(argument.name), help(argument.help);
      CLI::Option* option = argument.value.empty() ? sub->add_flag(name, help) : sub->add_option(name, help);
      option->required(argument.required);
      if (!argument.value.empty()) option->type_name(std::string(argument.value));
      if (argument.many) option->expected(1, -1)->take_all()->allow_extra_args(!name.starts_with("-"));
      if (!argument.choices.empty())
        option->check(CLI::IsMember(std::vector<std::string>(argument.choices.begin(), argument.choices.end())));
    }
  }
}

std::optional<int> run_chosen(CLI::App& app, const CliTable& table) {
  for (const CliCommand& command : table) {
    const CLI::App* sub = app_of(app, command.name);
    if (!command.run || !sub->parsed()) continue;
    CliInput input;
    for (const CliArgument& argument : command.arguments) {
      const CLI::Option* option = sub->get_option(std::string(argument.name));
      if (option->count() != 0) input.given.emplace(argument.name, option->results());
    }
    const std::vector<std::string> extras = sub->remaining();
    if (!parse_settings(extras, input.settings)) return kExitConfiguration;
    return command.run(input);
  }
  return std::nullopt;
}

}  // namespace cairn::server
