// Text for a terminal. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace cairn::server {

// Writes \xNN for each byte that could steer a terminal or mislead its reader: control characters, marks that turn the
// direction of writing, and all that is not UTF-8.
std::string terminal_text(std::string_view text);

using TextRows = std::vector<std::vector<std::string>>;
// One line for each row, with its cells below each other. Every cell passes terminal_text().
std::string format_aligned_columns(TextRows rows);

std::string count_text(uint64_t count, std::string_view what);  // "1 range", "2 ranges"

}  // namespace cairn::server
