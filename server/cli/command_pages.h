// The manual page, the table in the documents and the shell completions, all made from the table of commands. Pure.
#pragma once

#include <string>

#include "server/cli/parts/command.h"

namespace cairn::server {

std::string manual_page(const CliTable& table);         // cairnd(8), in mdoc
std::string command_line_table(const CliTable& table);  // docs/reference/command-line.md, in Markdown
std::string bash_completion(const CliTable& table);
std::string zsh_completion(const CliTable& table);

}  // namespace cairn::server
