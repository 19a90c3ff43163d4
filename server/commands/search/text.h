// What the value of a field means: tags, words, a number or a point. Stored terms depend on all of this.
#pragma once

#include "server/commands/geo/geometry.h"
#include "server/commands/search/definition.h"

namespace cairn::server::search {

inline bool is_blank(char c) { return c == ' ' || (c >= '\t' && c <= '\r'); }
inline bool is_word_byte(char c) {
  return ((c | 0x20) >= 'a' && (c | 0x20) <= 'z') || (c >= '0' && c <= '9') || c == '_' || (c & 0x80) != 0;
}
std::string unescaped(std::string_view text);  // Removes backslashes, and keeps the byte after each.
// In a tag, a backslash escapes only ASCII punctuation and blanks. Before any other byte it stands for itself.
std::string unescaped_tag(std::string_view text);

// These change each letter to its one small letter or capital. Bytes that are no UTF-8 stay.
void fold_case(std::string& text, CaseFolding folding);
void convert_to_upper_case(std::string& text);

// Parses a decimal number or an infinity, but never NaN.
std::optional<double> parse_search_number(std::string_view text);
std::string number_text(double number);  // Returns the shortest text that parses to the same number.
std::optional<GeoPoint> parse_geo_point_text(std::string_view text);

void put_sortable_double(std::string& out, double number);  // Appends 8 bytes that sort as the numbers do.
double decode_sortable_double(const char* bytes);
// Returns the lowest string that sorts after all strings with this prefix, or an empty one if there is none.
std::string first_string_after_prefix(std::string_view prefix);

// The tags of a TAG value or the words of a TEXT value, as they are indexed. They are views into `buffer`.
class Pieces {
 public:
  Pieces(const Definition& index, const Field& field, std::string_view value, std::string& buffer);

  bool next(std::string_view& piece);
  // Returns the remaining pieces, each once. It stops when it has more than `limit`.
  std::vector<std::string_view> collect_distinct(size_t limit);

 private:
  std::span<char> next_tag();
  std::span<char> next_word();

  const Definition& index_;
  const Field& field_;
  std::string& text_;
  size_t at_ = 0;
};

}  // namespace cairn::server::search
