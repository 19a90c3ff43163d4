#include "server/lua/vm/shebang.h"

#include <algorithm>
#include <array>
#include <vector>

#include "base/ascii.h"
#include "base/codec.h"
#include "server/lua/vm/characters.h"
#include "server/lua/vm/stack.h"

namespace cairn::server::lua {
namespace {
// The index is the number of the flag's bit.
constexpr std::array<std::string_view, 5> kFlagNames = {"no-writes", "allow-oom", "allow-stale", "no-cluster",
                                                        "allow-cross-slot-keys"};
constexpr size_t kShebangBytesMax = 64u << 10;

// Consumes one character or one backslash escape inside a quoted word.
char take_quoted_character(std::string_view& line, char quote) {
  char c = line[0];
  size_t length = 1;
  if (c == '\\' && line.size() > 1 && (quote == '"' || line[1] == quote)) {
    constexpr std::string_view kLetters = "nrtba", kControls = "\n\r\t\b\a";
    length = 2;
    c = kLetters.contains(line[1]) ? kControls[kLetters.find(line[1])] : line[1];
    if (c == 'x' && line.size() > 3 && hex_digit(line[2]) >= 0 && hex_digit(line[3]) >= 0) {
      length = 4;
      c = static_cast<char>(hex_digit(line[2]) * 16 + hex_digit(line[3]));
    }
  }
  line.remove_prefix(length);
  return c;
}

// Words are quoted as in an inline command. Empty: the quotes do not match.
std::vector<std::string> split_shebang_words(std::string_view line) {
  std::vector<std::string> words;
  if (line.size() > kShebangBytesMax) return {};
  while (true) {
    while (!line.empty() && is_space(line[0])) line.remove_prefix(1);
    if (line.empty()) return words;
    const size_t plain = std::min(line.find_first_of(" \t\r\"'"), line.size());
    std::string& word = words.emplace_back(line.substr(0, plain));
    line.remove_prefix(plain);
    if (line.empty() || is_space(line[0])) continue;
    const char quote = line[0];
    line.remove_prefix(1);
    while (!line.empty() && line[0] != quote) word += take_quoted_character(line, quote);
    if (line.empty() || (line.size() > 1 && !is_space(line[1]))) return {};
    line.remove_prefix(1);
  }
}

Result<std::string_view> strip_bom_or_reject_utf16(std::string_view text) {
  if (text.starts_with("\xFF\xFE") || text.starts_with("\xFE\xFF"))
    return refusal("the text is UTF-16: save it as UTF-8");
  return without_byte_order_mark(text);
}

std::optional<std::string_view> first_line(std::string_view text) {
  const size_t end = text.find('\n');
  if (end == std::string_view::npos || text.substr(0, end).contains('\0')) return std::nullopt;
  return text.substr(0, end);
}
}  // namespace

std::vector<std::string_view> flag_names(uint8_t flags) {
  std::vector<std::string_view> names;
  for (size_t bit = 0; bit < kFlagNames.size(); ++bit) {
    if (flags >> bit & 1) names.push_back(kFlagNames[bit]);
  }
  return names;
}

std::optional<uint8_t> script_flag_from_name(std::string_view name) {
  const auto found = std::ranges::find(kFlagNames, name);
  if (found == kFlagNames.end()) return std::nullopt;
  return static_cast<uint8_t>(1u << (found - kFlagNames.begin()));
}

bool is_valid_function_name(std::string_view name) { return !name.empty() && std::ranges::all_of(name, is_name_part); }

std::string_view without_byte_order_mark(std::string_view text) {
  return text.substr(text.starts_with("\xEF\xBB\xBF") ? 3 : 0);
}

std::string_view without_shebang(std::string_view text) {
  text = without_byte_order_mark(text);
  return text.starts_with("#!") ? text.substr(std::min(text.find('\n'), text.size())) : text;
}

Result<uint8_t> read_script_flags(std::string_view text) {
  CAIRN_TRY(text, strip_bom_or_reject_utf16(text));
  uint8_t flags = 0;
  if (!text.starts_with("#!")) return flags;
  const auto line = first_line(text);
  if (!line) return refusal("Invalid script shebang");
  const std::vector<std::string> words = split_shebang_words(*line);
  if (words.empty()) return refusal("Invalid engine in script shebang");
  if (words[0] != "#!lua") return refusal("Unexpected engine in script shebang: " + words[0]);
  for (const std::string& word : std::span(words).subspan(1)) {
    constexpr std::string_view kOption = "flags=";
    if (!word.starts_with(kOption)) return refusal("Unknown lua shebang option: " + word);
    if (word == kOption) continue;
    for (size_t at = kOption.size(); at <= word.size();) {
      const std::string name = word.substr(at, word.find(',', at) - at);
      const auto flag = script_flag_from_name(name);
      if (!flag) return refusal("Unexpected flag in script shebang: " + name);
      flags |= *flag;
      at += name.size() + 1;
    }
  }
  return flags;
}

Result<std::string> read_library_name(std::string_view text) {
  CAIRN_TRY(text, strip_bom_or_reject_utf16(text));
  if (!text.starts_with("#!")) return refusal("Missing library metadata");
  const std::vector<std::string> words = split_shebang_words(first_line(text).value_or(""));
  if (words.empty()) return refusal("Invalid library metadata");
  std::optional<std::string> name;
  for (const std::string& word : std::span(words).subspan(1)) {
    constexpr std::string_view kOption = "name=";
    if (!ascii_lower(word).starts_with(kOption)) return refusal("Invalid metadata value given: " + word);
    if (name) return refusal("Invalid metadata value, name argument was given multiple times");
    name = word.substr(kOption.size());
  }
  if (!name) return refusal("Library name was not given");
  if (!is_valid_function_name(*name)) return refusal(kInvalidName);
  if (ascii_lower(words[0]) != "#!lua") return refusal("Engine '" + words[0].substr(2) + "' not found");
  return *name;
}

}  // namespace cairn::server::lua
