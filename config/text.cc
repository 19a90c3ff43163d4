#include "config/text.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdint>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <fstream>

#include "base/text.h"

namespace cairn::config {
namespace {

constexpr size_t kFileBytesMax = 1u << 20;  // a configuration has a few KiB
constexpr uint32_t kInvalid = ~uint32_t{0};

struct Character {
  uint32_t code = kInvalid;
  size_t bytes = 1;
};

// The UTF-8 character at the front of `text`, which is not empty.
Character first_utf8_character(std::string_view text) {
  const auto byte = [&](size_t i) { return static_cast<uint8_t>(text[i]); };
  const uint8_t lead = byte(0);
  if (lead < 0x80) return {lead, 1};
  const size_t bytes = lead >= 0xF0 ? 4 : lead >= 0xE0 ? 3 : 2;
  if (lead < 0xC2 || lead > 0xF4 || text.size() < bytes) return {};
  uint32_t code = lead & (0xFFu >> (bytes + 1));
  for (size_t i = 1; i < bytes; ++i) {
    if ((byte(i) & 0xC0) != 0x80) return {};
    code = code << 6 | (byte(i) & 0x3F);
  }
  constexpr std::array<uint32_t, 5> kLeast = {0, 0, 0x80, 0x800, 0x10000};
  if (code < kLeast[bytes] || code > 0x10FFFF || (code >= 0xD800 && code < 0xE000)) return {};
  return {code, bytes};
}

// Converts UTF-16 to UTF-8, and returns other text unchanged. Without a byte order mark, a zero byte in the first
// character indicates UTF-16.
std::string convert_to_utf8_if_utf16(std::string bytes) {
  const bool marked = bytes.starts_with("\xFF\xFE") || bytes.starts_with("\xFE\xFF");
  if (!marked && (bytes.size() < 2 || (bytes[0] == '\0') == (bytes[1] == '\0'))) return bytes;
  const bool big_endian = marked ? bytes[0] == '\xFE' : bytes[0] == '\0';
  const auto unit = [&](size_t i) -> uint32_t {
    const auto a = static_cast<uint8_t>(bytes[i]), b = static_cast<uint8_t>(bytes[i + 1]);
    return big_endian ? uint32_t{a} << 8 | b : uint32_t{b} << 8 | a;
  };
  std::string out;
  for (size_t i = marked ? 2 : 0; i + 1 < bytes.size(); i += 2) {
    uint32_t code = unit(i);
    if (code >= 0xD800 && code < 0xDC00 && i + 3 < bytes.size()) {
      code = 0x10000 + ((code - 0xD800) << 10) + (unit(i + 2) - 0xDC00);
      i += 2;
    }
    append_utf8(out, code);
  }
  return out;
}

bool is_control_character(uint32_t code) { return code < 0x20 || (code >= 0x7F && code < 0xA0); }
bool is_unicode_line_separator(uint32_t code) { return code == 0x2028 || code == 0x2029; }
bool is_non_ascii_space(uint32_t code) {
  return code == 0xA0 || code == 0x1680 || (code >= 0x2000 && code <= 0x200A) || code == 0x202F || code == 0x205F ||
         code == 0x3000;
}
// Excludes the joiners U+200C and U+200D, which are legitimate in some scripts and in emoji.
bool is_invisible(uint32_t code) {
  return (is_control_character(code) && code != '\t' && code != '\n') || code == 0xAD || code == 0x200B ||
         code == 0x200E || code == 0x200F || (code >= 0x2028 && code <= 0x202E) || (code >= 0x2060 && code <= 0x2069) ||
         code == 0xFEFF;
}

std::string code_point_text(uint32_t code) {
  char text[16];
  std::snprintf(text, sizeof text, "U+%04X", code);
  return text;
}

}  // namespace

std::string visible(std::string_view text) {
  std::string out;
  while (!text.empty()) {
    const Character next = first_utf8_character(text);
    char escaped[16] = "";
    if (next.code == '\n') {
      std::strcpy(escaped, "\\n");
    } else if (next.code == kInvalid || is_control_character(next.code)) {
      const uint32_t shown = next.code == kInvalid ? static_cast<uint8_t>(text[0]) : next.code;
      std::snprintf(escaped, sizeof escaped, "\\x%02x", shown);
    } else if (is_unicode_line_separator(next.code)) {
      std::snprintf(escaped, sizeof escaped, "\\u%04x", next.code);
    }
    out += *escaped != '\0' ? std::string_view(escaped) : text.substr(0, next.bytes);
    text.remove_prefix(next.bytes);
  }
  return out;
}

Result<std::string> read_text(const std::string& path, bool* had_byte_order_mark) {
  const auto failed = [](std::string why) { return Error{ErrorCode::kInvalidArgument, std::move(why)}; };
  std::error_code ignored;
  if (std::filesystem::is_directory(path, ignored)) return failed("is a directory, not a file");
  errno = 0;
  std::ifstream in(path, std::ios::binary);
  if (!in) return failed("cannot be read: " + std::string(std::strerror(errno)));
  std::string bytes(kFileBytesMax + 1, '\0');
  in.read(bytes.data(), static_cast<std::streamsize>(bytes.size()));
  bytes.resize(static_cast<size_t>(in.gcount()));
  if (in.bad()) return failed("cannot be read");
  if (bytes.size() > kFileBytesMax) return failed("is larger than 1 MiB, so it is something else");
  const bool utf8 = bytes.starts_with(kByteOrderMark);
  if (had_byte_order_mark != nullptr) *had_byte_order_mark = utf8;
  const std::string text = utf8 ? bytes.substr(kByteOrderMark.size()) : convert_to_utf8_if_utf16(std::move(bytes));
  std::string out;
  out.reserve(text.size());
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] != '\r') {
      out += text[i];
    } else if (i + 1 == text.size() || text[i + 1] != '\n') {
      out += '\n';
    }
  }
  return out;
}

size_t find_invalid_utf8_offset(std::string_view text) {
  for (size_t at = 0; at < text.size();) {
    const Character next = first_utf8_character(text.substr(at));
    if (next.code == kInvalid) return at;
    at += next.bytes;
  }
  return std::string_view::npos;
}

std::string describe_unusual_whitespace(std::string_view text, std::string_view& bytes) {
  for (size_t at = 0; at < text.size();) {
    const Character next = first_utf8_character(text.substr(at));
    bytes = text.substr(at, next.bytes);
    if (next.code == 0xA0) return "a no-break space (U+00A0)";
    if (is_non_ascii_space(next.code)) return "an unusual space (" + code_point_text(next.code) + ")";
    if (next.code != kInvalid && is_invisible(next.code))
      return "an invisible character (" + code_point_text(next.code) + ")";
    at += next.bytes;
  }
  return "";
}

bool has_typographic_quotes(std::string_view text) {
  constexpr std::string_view kQuotes[] = {"\u2018", "\u2019", "\u201A", "\u201B", "\u201C", "\u201D", "\u201E",
                                          "\u201F", "\u00AB", "\u00BB", "\u2032", "\u2033", "\uFF02", "\uFF07"};
  return std::any_of(std::begin(kQuotes), std::end(kQuotes),
                     [&](std::string_view quote) { return text.starts_with(quote) || text.ends_with(quote); });
}

}  // namespace cairn::config
