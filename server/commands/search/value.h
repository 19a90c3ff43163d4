// What a row of FT.AGGREGATE holds.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace cairn::server::search {

struct Value {
  // The kind is the first byte of a value's encoding.
  enum class Kind : uint8_t { kNumber = 1, kText, kList, kMissing = 0xFF };
  Kind kind = Kind::kMissing;
  double number = 0;
  std::string text = {};  // For a list, this has the encodings of its items, which are numbers and texts.

  static Value of_number(double number) { return {Kind::kNumber, number == 0 ? 0 : number}; }  // -0 becomes 0.
  static Value of_text(std::string_view text) { return {Kind::kText, 0, std::string(text)}; }
  bool missing() const { return kind == Kind::kMissing; }
  bool is_true() const { return kind == Kind::kNumber ? number != 0 : !text.empty(); }
  std::optional<double> as_number() const;  // A text that holds a number is converted too.
  // The encodings of a list's items, or of the value itself. None of a missing one.
  std::vector<std::string> encoded_items() const;
};
using Row = std::vector<Value>;

// Appends the one encoding that serves to send, compare and sort values. No encoding is a prefix of another. Numbers
// sort before texts, and a missing value last, also if `descending`.
void put_sortable_value(std::string& out, const Value& value, bool descending = false);
void put_sortable_text(std::string& out, std::string_view text);
// Decodes one value from the front of `in`, and consumes at least a byte if there is one. Bytes that are no ascending
// encoding give a missing value.
Value take_sortable_value(std::string_view& in);

}  // namespace cairn::server::search
