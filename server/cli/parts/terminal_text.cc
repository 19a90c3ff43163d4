#include "server/cli/parts/terminal_text.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <bit>

namespace cairn::server {
namespace {

bool is_utf8_continuation_byte(char byte) { return (static_cast<unsigned char>(byte) & 0xC0U) == 0x80U; }

// Returns the length in bytes of the first character if it is safe to print, and otherwise 0.
size_t printable_character_length(std::string_view text) {
  const auto first = static_cast<unsigned char>(text.front());
  if (first < 0x80) return first >= ' ' && first != 0x7F ? 1 : 0;
  const auto length = static_cast<size_t>(std::countl_one(first));
  if (length < 2 || length > 4 || length > text.size()) return 0;
  uint32_t code = first & (0x7FU >> length);
  for (const char byte : text.substr(1, length - 1)) {
    if (!is_utf8_continuation_byte(byte)) return 0;
    code = code << 6U | (static_cast<unsigned char>(byte) & 0x3FU);
  }
  constexpr std::array<uint32_t, 3> kLowest{0xA0, 0x800, 0x10000};
  const auto within = [code](uint32_t low, uint32_t high) { return code >= low && code <= high; };
  const bool turns = within(0x200E, 0x200F) || within(0x2028, 0x202E) || within(0x2066, 0x2069);
  return within(kLowest.at(length - 2), 0x10FFFF) && !within(0xD800, 0xDFFF) && !turns ? length : 0;
}

size_t count_utf8_characters(std::string_view text) {
  return text.size() - static_cast<size_t>(std::ranges::count_if(text, is_utf8_continuation_byte));
}

}  // namespace

std::string terminal_text(std::string_view text) {
  std::string out;
  while (!text.empty()) {
    const size_t bytes = printable_character_length(text);
    out += bytes != 0 ? std::string(text.substr(0, bytes))
                      : fmt::format("\\x{:02x}", static_cast<unsigned char>(text.front()));
    text.remove_prefix(std::max<size_t>(bytes, 1));
  }
  return out;
}

std::string format_aligned_columns(TextRows rows) {
  std::vector<size_t> widths;
  for (auto& row : rows) {
    widths.resize(std::max(widths.size(), row.size()));
    for (size_t i = 0; i < row.size(); ++i) {
      row[i] = terminal_text(row[i]);
      widths[i] = std::max(widths[i], count_utf8_characters(row[i]));
    }
  }
  std::string text;
  for (const auto& row : rows) {
    std::string line;
    for (size_t i = 0; i < row.size(); ++i)
      line += row[i] + std::string(widths[i] - count_utf8_characters(row[i]) + 2, ' ');
    text += line.substr(0, line.find_last_not_of(' ') + 1) + "\n";
  }
  return text;
}

std::string count_text(uint64_t count, std::string_view what) {
  return fmt::format("{} {}{}", count, what, count == 1 ? "" : "s");
}

}  // namespace cairn::server
