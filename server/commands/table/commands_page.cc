#include "server/commands/table/commands_page.h"

#include <fmt/format.h>

#include <map>
#include <utility>
#include <vector>

#include "base/version.h"
#include "server/commands/info/argument_docs.h"
#include "server/commands/info/command_info.h"
#include "server/commands/info/refusals.h"

namespace cairn::server {
namespace {

std::string_view command_scope_name(const CommandSpec& spec) {
  switch (spec.place) {
    case CommandPlace::kConnection: return spec.session == SessionCommand::kWatch ? "keys" : "node";
    case CommandPlace::kScript:
    case CommandPlace::kRange: return "keys";
    case CommandPlace::kScatter: return "parts";
    case CommandPlace::kHome:
    case CommandPlace::kEverywhere:
    case CommandPlace::kWalk: return "cluster";
  }
  return "";
}

// A row of the table of differences, or nothing. `spec`: of a command or subcommand.
template <class Spec>
std::string redis_difference_table_row(const std::string& name, const Spec& spec) {
  if (spec.differs.empty()) return {};
  const std::string arguments = escape_markdown_table_cell(arguments_text(parse_arguments(spec.arguments)));
  return fmt::format("| {}{}{} | {} |\n", name, arguments.empty() ? "" : " ", arguments, spec.differs);
}

// Rows of a table that list `names` behind the cells `first`.
std::string table_rows_listing_names(const std::string& first, const std::vector<std::string_view>& names) {
  constexpr size_t kLineMax = 120, kPunctuation = 4;
  std::string rows, row;
  for (const std::string_view name : names) {
    if (row.size() + name.size() + kPunctuation > kLineMax) rows += std::exchange(row, {}) + " |\n";
    row += row.empty() ? "| " + first + " | " : ", ";
    row += name;
  }
  return row.empty() ? rows : rows + row + " |\n";
}

// The placeholders are the version of Redis, and the numbers of commands and subcommands.
constexpr std::string_view kIntroduction = R"(# Commands

<!-- `cairnd dump commands` prints this page; a unit test compares. -->

Cairn speaks RESP2 and RESP3 (`HELLO 3`) and announces itself as Redis {}. It has {} commands with {} subcommands.
They answer as that version does, errors included, but for the [differences](#differences-from-redis) below.
`test/process/commands/differential.py` compares both. Some [unsupported commands](#unsupported-commands) return an error
that names an alternative, and all others get `ERR unknown command`.

`COMMAND DOCS name`, or `help name` in redis-cli, shows the arguments and purpose of a command.
See also [Clients](../using/clients.md), [Transactions](../using/scripts.md) and [Limits](../limits.md).

| scope | the command |
| --- | --- |
| keys | is atomic, with [any keys of one keyspace](../using/scripts.md#multi-key-commands) |
| parts | is atomic too, but [may go in parts](../using/scripts.md#multi-key-commands); TS.MADD always does |
| cluster | asks all ranges |
| node | is answered by the node of the connection |
)";

constexpr std::string_view kCommandTables = R"(
## All commands

| family | scope | commands |
| --- | --- | --- |
{}
| command | subcommands |
| --- | --- |
{}
## Differences from Redis

| command | difference |
| --- | --- |
{})";

constexpr std::string_view kTimes = R"(
## Times

SLOWLOG, LATENCY and the sections commandstats and latencystats of INFO show the time of the command itself. It
includes the wait for data from disk and for another node. It does not include the wait of a write for its commit:
`total_commit_waits` and `total_commit_wait_usec` in INFO stats and the event `commit` of LATENCY have that.
Commands of one pipeline that wait together share their time. An EXEC has the time of all its commands, and each of
them an equal share.
)";

std::string unsupported_commands_markdown() {
  std::string text = "\n## Unsupported commands\n\n| command | error |\n| --- | --- |\n";
  for (const auto& [command, subcommand, error] : unsupported_commands())
    text += fmt::format("| {}{}{} | {} |\n", command, subcommand.empty() ? "" : " ", subcommand,
                        escape_markdown_table_cell(error));
  return text;
}

}  // namespace

std::string escape_markdown_table_cell(std::string_view text) {
  std::string out;
  for (const char c : text) {
    if (c == '|') out += '\\';
    out += c;
  }
  return out;
}

std::string commands_page() {
  std::map<std::string, std::vector<std::string_view>> by_family_and_scope;
  std::string commands, subcommands, differences;
  for (const CommandSpec& spec : command_table()) {
    const std::string name(spec.name);
    by_family_and_scope[fmt::format("{} | {}", spec.group, command_scope_name(spec))].push_back(spec.name);
    differences += redis_difference_table_row(name, spec);
    std::vector<std::string_view> below;
    for (const SubcommandSpec& sub : subcommands_of(spec)) {
      below.push_back(sub.name);
      differences += redis_difference_table_row(name + " " + std::string(sub.name), sub);
    }
    subcommands += table_rows_listing_names(name, below);
  }
  for (const auto& [cells, names] : by_family_and_scope) commands += table_rows_listing_names(cells, names);
  return fmt::format(kIntroduction, kRedisVersion, command_table().size(), subcommand_table().size()) +
         fmt::format(kCommandTables, commands, subcommands, differences) + unsupported_commands_markdown() +
         std::string(kTimes);
}

}  // namespace cairn::server
