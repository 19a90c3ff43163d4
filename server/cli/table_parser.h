// Lets CLI11 parse the commands of a table.
#pragma once

#include <optional>

#include "server/cli/parts/command.h"

namespace CLI {  // NOLINT(readability-identifier-naming)
class App;
}  // namespace CLI

namespace cairn::server {

// "--a.b_c=value" or "--a.b_c value" out of what CLI11 left over.
bool parse_settings(const std::vector<std::string>& extras, std::vector<std::pair<std::string, std::string>>& settings);
void add_commands(CLI::App& app, const CliTable& table);
// After parsing: the exit code of the table's command that was chosen, if any.
std::optional<int> run_chosen(CLI::App& app, const CliTable& table);

}  // namespace cairn::server
