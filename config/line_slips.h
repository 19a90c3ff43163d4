// Slips by which one line of a configuration swallows another, and which YAML or its parser forgives. Inside config/.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace cairn::config {

enum class ValueEnd : uint8_t { kInItsLine, kOpenQuote, kContinued };
// `written` is the rest of the line from where a scalar begins, and `parsed` is what the parser has made of the scalar.
// A block behind | or > says itself that it has several lines, and counts as kInItsLine.
ValueEnd end_of_value(std::string_view written, std::string_view parsed);

struct KeyInComment {
  size_t line = 0;   // from 0
  std::string name;  // of a key or a group
};
// The keys that follow the text of a comment in the way that they do when the line end between them is lost. A key that
// is commented out, or that a sentence mentions, is not among them.
std::vector<KeyInComment> keys_in_comments(const std::vector<std::string>& lines);

}  // namespace cairn::config
