// docs/reference/commands.md, out of the command table.
#pragma once

#include <string>
#include <string_view>

namespace cairn::server {

// Every command and subcommand and what differs from Redis, as Markdown.
std::string commands_page();
// `text` in a cell of a Markdown table, which '|' would end.
std::string escape_markdown_table_cell(std::string_view text);

}  // namespace cairn::server
