// Conversions between bytes and text that people read or write.
#pragma once

#include <algorithm>
#include <charconv>
#include <optional>
#include <string>
#include <string_view>

#include "base/codec.h"

namespace cairn {

// Returns two lowercase hexadecimal digits for each byte. `bytes` is a string, or an array of unsigned char.
std::string to_hex(const auto& bytes) {
  constexpr std::string_view kDigits = "0123456789abcdef";
  std::string hex;
  hex.reserve(2 * std::size(bytes));
  for (const unsigned char byte : bytes) hex += {kDigits[byte / 16], kDigits[byte % 16]};
  return hex;
}

// Takes digits of either case. Returns nothing if `hex` has another character, or an odd length.
inline std::optional<std::string> from_hex(std::string_view hex) {
  if (hex.size() % 2 != 0 || std::ranges::any_of(hex, [](char c) { return hex_digit(c) < 0; })) return std::nullopt;
  std::string bytes;
  for (size_t i = 0; i < hex.size(); i += 2) bytes += static_cast<char>(hex_digit(hex[i]) * 16 + hex_digit(hex[i + 1]));
  return bytes;
}

// Writes \xNN for each byte that is not printable ASCII, or that is among `special`.
inline std::string hex_escaped(std::string_view bytes, std::string_view special) {
  std::string text;
  for (const char& c : bytes)
    text += c >= ' ' && c <= '~' && !special.contains(c) ? std::string(1, c) : "\\x" + to_hex(std::string_view(&c, 1));
  return text;
}

// Whether all of `text` is one decimal number that fits into `number`. It takes no blanks, and no plus sign.
bool parse_whole_text(std::string_view text, auto& number) {
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  return error == std::errc() && end == text.data() + text.size();
}

inline std::string_view trimmed(std::string_view text, std::string_view blanks = " \t\r") {
  text.remove_prefix(std::min(text.size(), text.find_first_not_of(blanks)));
  return text.substr(0, text.find_last_not_of(blanks) + 1);
}

// Appends a Unicode code point to a string of any allocator.
void append_utf8(auto& out, uint32_t code) {
  constexpr uint32_t kLeads[] = {0, 0xC0, 0xE0, 0xF0};
  const int following = (code >= 0x80) + (code >= 0x800) + (code >= 0x10000);
  out += static_cast<char>(kLeads[following] | code >> 6 * following);
  for (int i = following - 1; i >= 0; --i) out += static_cast<char>(0x80 | (code >> 6 * i & 0x3F));
}

}  // namespace cairn
