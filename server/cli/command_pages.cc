#include "server/cli/command_pages.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "server/cli/command_words.h"
#include "server/cli/operator/operator_call.h"
#include "server/http/embedded.h"

namespace cairn::server {
namespace {

// Returns a template from server/cli/pages, with its placeholders replaced by `parts`.
std::string fill_page_template(std::string_view name,
                               std::initializer_list<std::pair<std::string_view, std::string>> parts) {
  std::string page(embedded_file(fmt::format("cli/pages/{}", name)));
  for (const auto& [mark, text] : parts) page.replace(page.find(mark), mark.size(), text);
  return page;
}

// Whether the option is common to many commands. The pages describe such options only once.
bool is_common_connection_option(const CliCommand& command, const CliArgument& argument) {
  const auto is_same = [&](const CliArgument& other) {
    return other.name == argument.name && other.help == argument.help;
  };
  return std::ranges::count(command.arguments, "--address", &CliArgument::name) > 0 &&
         std::ranges::any_of(connection_options(), is_same);
}

std::string usage_of(const CliArgument& argument) {
  const std::string value =
      argument.choices.empty() ? std::string(argument.value) : fmt::format("{}", fmt::join(argument.choices, "|"));
  if (!is_option(argument)) return value + (argument.many ? "..." : "");
  return std::string(argument.name) + (value.empty() ? "" : " " + value);
}

// Returns the usage line, with the positional arguments and the required options.
std::string usage_of(const CliCommand& command) {
  std::string text = fmt::format("cairnd {}", command.name);
  for (const CliArgument& argument : command.arguments) {
    if (argument.required) text += " " + usage_of(argument);
    if (!argument.required && !is_option(argument)) text += " [" + usage_of(argument) + "]";
  }
  return text;
}

// Escapes text as one line of roff, so that no part of it is read as a macro.
std::string escape_for_roff(std::string_view text) {
  std::string out = "\\&";
  for (const char c : text) out += c == '\\' ? "\\e" : c == '"' ? "\\(dq" : std::string(1, c);
  return out;
}

std::string roff_argument_list(const std::vector<CliArgument>& arguments) {
  if (arguments.empty()) return {};
  std::string text = ".Bl -tag -width Ds -compact\n";
  for (const CliArgument& argument : arguments)
    text += fmt::format(".It Cm \"{}\"\n{}\n", escape_for_roff(usage_of(argument)), escape_for_roff(argument.help));
  return text + ".El\n";
}

std::vector<CliArgument> non_connection_arguments(const CliCommand& command) {
  std::vector<CliArgument> own = command.arguments;
  std::erase_if(own, [&](const CliArgument& argument) { return is_common_connection_option(command, argument); });
  return own;
}

bool takes_path_value(const CliArgument& argument) { return argument.value == "FILE" || argument.value == "DIR"; }

// Returns the branches of a shell `case` on "COMMAND:PREVIOUS WORD". They set what to complete: choices, files or keys.
std::string completion_cases(const CliTable& table, const CliCommand& command) {
  const std::string name = command.name.empty() ? "" : fmt::format(" {}", command.name);
  std::string text;
  std::vector<std::string_view> words;
  bool files = false;
  for (const CliCommand* below : direct_subcommands_of(table, command.name)) words.push_back(last_word(below->name));
  for (const CliArgument& argument : command.arguments) {
    if (!is_option(argument)) {
      std::ranges::copy(argument.choices, std::back_inserter(words));
      files = files || takes_path_value(argument);
      continue;
    }
    words.push_back(argument.name);
    if (argument.value.empty()) continue;
    text += fmt::format(
        "    '{}:{}') {} ;;\n", name, argument.name,
        takes_path_value(argument) ? "files=yes" : fmt::format("choices='{}'", fmt::join(argument.choices, " ")));
  }
  if (name.empty()) words.emplace_back("--version");
  words.emplace_back("--help");
  return text + fmt::format("    '{}:'*) choices='{}'{}{} ;;", name, fmt::join(words, " "), files ? " files=yes" : "",
                            command.takes_settings ? " keys=yes" : "");
}

std::string render_completion_script(const CliTable& table, std::string_view file) {
  std::vector<std::string> names, cases{completion_cases(table, {})};
  for (const CliCommand& command : table) {
    names.push_back(fmt::format("' {}'", command.name));
    cases.push_back(completion_cases(table, command));
  }
  return fill_page_template(file, {{"@NAMES@", fmt::format("{}", fmt::join(names, " | "))},
                                   {"@CASES@", fmt::format("{}", fmt::join(cases, "\n"))}});
}

}  // namespace

std::string manual_page(const CliTable& table) {
  std::string commands;
  for (const CliCommand& command : table) {
    if (!command.run) continue;
    commands += fmt::format(".It Cm \"{}\"\n{}\n{}", escape_for_roff(usage_of(command)),
                            escape_for_roff(command.summary), roff_argument_list(non_connection_arguments(command)));
  }
  return fill_page_template("cairnd.8",
                            {{"@COMMANDS@\n", commands}, {"@SHARED@\n", roff_argument_list(connection_options())}});
}

std::string command_line_table(const CliTable& table) {
  std::string text = "| command | options | does |\n| --- | --- | --- |\n";
  for (const CliCommand& command : table) {
    if (!command.run) continue;
    std::string usage, options;
    for (const char c : usage_of(command)) usage += c == '|' ? "\\|" : std::string(1, c);
    for (const CliArgument& argument : non_connection_arguments(command)) {
      if (is_option(argument) && !argument.required) options += fmt::format("`{}` ", argument.name);
    }
    text += fmt::format("| `{}` | {}| {} |\n", usage, options, command.summary);
  }
  return text;
}

std::string bash_completion(const CliTable& table) { return render_completion_script(table, "cairnd.bash"); }
std::string zsh_completion(const CliTable& table) { return render_completion_script(table, "cairnd.zsh"); }

}  // namespace cairn::server
