// Detects typos that are valid YAML but hide a setting, such as an unclosed quote or a lost newline. Internal to
// config/.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace cairn::config {

enum class ValueEnd : uint8_t { kInItsLine, kOpenQuote, kContinued };
// `written` is the rest of the line from where a scalar begins, and `parsed` is what the parser has made of the scalar.
// A block behind | or > says itself that it has several lines, and counts as kInItsLine.
ValueEnd classify_yaml_value_end(std::string_view written, std::string_view parsed);

struct KeyInComment {
  size_t line = 0;   // The zero-based line number.
  std::string name;  // The name of the setting or section.
};
// Finds settings that ended up at the end of a comment because a newline was lost. Ignores settings that are
// deliberately commented out, or merely mentioned in a sentence.
std::vector<KeyInComment> find_keys_swallowed_by_comments(const std::vector<std::string>& lines);

}  // namespace cairn::config
