#include "config/text.h"

#include <fmt/format.h>
#include <utf8proc.h>

#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <cstdlib>
#include <cstring>
#include <memory>

namespace cairn::config {
namespace {

constexpr size_t kFileBytesMax = 1u << 20;  // a configuration has a few KiB
constexpr std::string_view kByteOrderMark = "\xEF\xBB\xBF";
constexpr uint32_t kInvalid = ~uint32_t{0};

struct Character {
  uint32_t code = kInvalid;
  size_t bytes = 1;
};

const utf8proc_uint8_t* bytes_of(std::string_view text) {
  return reinterpret_cast<const utf8proc_uint8_t*>(text.data());
}

// The UTF-8 character at the front of `text`, which is not empty.
Character first_utf8_character(std::string_view text) {
  utf8proc_int32_t code = 0;
  const utf8proc_ssize_t bytes = utf8proc_iterate(bytes_of(text), std::ssize(text), &code);
  return bytes < 0 ? Character() : Character{static_cast<uint32_t>(code), static_cast<size_t>(bytes)};
}

size_t first_line_with_invalid_utf8(std::string_view text) {
  size_t line = 1;
  while (!text.empty()) {
    const Character next = first_utf8_character(text);
    if (next.code == kInvalid) break;
    if (next.code == '\n') ++line;
    text.remove_prefix(next.bytes);
  }
  return line;
}

Error unreadable_file_error() {
  if (errno == EISDIR) return {ErrorCode::kIoError, "is a directory, not a file"};
  return {ErrorCode::kIoError, "cannot be read: " + std::string(std::strerror(errno))};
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

Result<std::string> read_text(const std::string& path) {
  std::FILE* file = std::fopen(path.c_str(), "rbe");
  if (file == nullptr) return unreadable_file_error();
  Result<std::string> text = read_text(*file);
  std::fclose(file);
  return text;
}

Result<std::string> read_text(std::FILE& file) {
  const auto refusal = [](std::string why) { return Error{ErrorCode::kInvalidArgument, std::move(why)}; };
  std::string bytes(kFileBytesMax + 1, '\0');
  bytes.resize(std::fread(bytes.data(), 1, bytes.size(), &file));
  if (std::ferror(&file) != 0) return unreadable_file_error();
  if (bytes.size() > kFileBytesMax) return refusal("is larger than 1 MiB, so it is something else");
  if (bytes.contains('\0')) return refusal("has zero bytes, so it is UTF-16 or no text; save it as UTF-8");
  // The library would take this character for the end of a line, and so cut a password short.
  if (bytes.contains("\xC2\x85")) return refusal("has the control character U+0085; remove it");
  if (bytes.starts_with(kByteOrderMark)) bytes.erase(0, kByteOrderMark.size());
  utf8proc_uint8_t* mapped = nullptr;
  const utf8proc_ssize_t size = utf8proc_map(bytes_of(bytes), std::ssize(bytes), &mapped, UTF8PROC_NLF2LF);
  const std::unique_ptr<utf8proc_uint8_t, void (*)(void*)> owner(mapped, std::free);
  if (size >= 0) return std::string(mapped, mapped + size);
  if (size != UTF8PROC_ERROR_INVALIDUTF8) return Error{ErrorCode::kIoError, "cannot be read: out of memory"};
  return refusal(fmt::format("is not UTF-8 text in line {}; save it as UTF-8", first_line_with_invalid_utf8(bytes)));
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
