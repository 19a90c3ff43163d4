#include "server/commands/search/text.h"

#include <utf8proc.h>

#include <algorithm>
#include <array>
#include <bit>
#include <charconv>
#include <cmath>
#include <unordered_set>

#include "base/codec.h"
#include "base/text.h"

namespace cairn::server::search {
namespace {

// Every `step`th code point from `first` to `last` is a capital, and its small letter lies `shift` behind it. Both have
// the same length in UTF-8.
struct Capitals {
  int first, last, step, shift;
};
// clang-format off
constexpr Capitals kCapitals[] = {
    // Latin-1, Latin Extended-A, and the regular parts of Extended-B
    {0xC0, 0xD6, 1, 32}, {0xD8, 0xDE, 1, 32}, {0x100, 0x12E, 2, 1}, {0x132, 0x136, 2, 1}, {0x139, 0x147, 2, 1},
    {0x14A, 0x176, 2, 1}, {0x178, 0x178, 1, -121}, {0x179, 0x17D, 2, 1}, {0x1A0, 0x1A4, 2, 1}, {0x1AF, 0x1AF, 1, 1},
    {0x1CD, 0x1DB, 2, 1}, {0x1DE, 0x1EE, 2, 1}, {0x1F8, 0x21E, 2, 1}, {0x222, 0x232, 2, 1},
    // Greek. The final sigma counts as a capital of the other.
    {0x386, 0x386, 1, 38}, {0x388, 0x38A, 1, 37}, {0x38C, 0x38C, 1, 64}, {0x38E, 0x38F, 1, 63}, {0x391, 0x3A1, 1, 32},
    {0x3A3, 0x3AB, 1, 32}, {0x3C2, 0x3C2, 1, 1}, {0x3D8, 0x3EE, 2, 1},
    // Cyrillic, Armenian, Latin Extended Additional
    {0x400, 0x40F, 1, 80}, {0x410, 0x42F, 1, 32}, {0x460, 0x480, 2, 1}, {0x48A, 0x4BE, 2, 1}, {0x4C0, 0x4C0, 1, 15},
    {0x4C1, 0x4CD, 2, 1}, {0x4D0, 0x52E, 2, 1}, {0x531, 0x556, 1, 48}, {0x1E00, 0x1E94, 2, 1}, {0x1EA0, 0x1EFE, 2, 1}};

constexpr std::string_view kUsualStopWords[] = {
    "a", "an", "and", "are", "as", "at", "be", "but", "by", "for", "if", "in", "into", "is", "it", "no", "not", "of",
    "on", "or", "such", "that", "the", "their", "then", "there", "these", "they", "this", "to", "was", "will", "with"};
// clang-format on

constexpr uint64_t kSignOfDouble = uint64_t{1} << 63;

// Latin Extended Additional lies in the place of a block that has no case.
constexpr size_t place_of_letter(int code) { return static_cast<size_t>(code >= 0x1E00 ? code - 0x1800 : code); }

// What to add to a letter for its small letter.
constexpr auto kCaseShifts = [] {
  std::array<int8_t, 0x700> shifts{};
  for (const auto& [first, last, step, shift] : kCapitals) {
    for (int capital = first; capital <= last; capital += step)
      shifts[place_of_letter(capital)] = static_cast<int8_t>(shift);
  }
  return shifts;
}();

// The stored terms of indexes with CaseFolding::kFixedTable depend on this function, so it must not change.
void fold_case_by_fixed_table(std::span<char> text) {
  for (size_t at = 0; at < text.size(); ++at) {
    const auto lead = static_cast<uint8_t>(text[at]);
    if (lead >= 'A' && lead <= 'Z') text[at] ^= 0x20;
    if (lead < 0xC3 || (lead > 0xD6 && lead != 0xE1)) continue;
    const size_t length = lead == 0xE1 ? 3 : 2;
    int code = lead & 0x1F;
    size_t read = 1;
    for (; read < length && at + read < text.size() && (text[at + read] & 0xC0) == 0x80; ++read)
      code = code << 6 | (text[at + read] & 0x3F);
    if (read < length || (length == 3 && code >> 8 != 0x1E)) continue;
    code += kCaseShifts[place_of_letter(code)];
    for (; --read > 0; code >>= 6) text[at + read] = static_cast<char>(0x80 | (code & 0x3F));
    text[at] = static_cast<char>((lead & 0xE0) | code);
  }
}

// Inverts the case of the 26 letters from `first` on.
void flip_ascii_letter_case(std::span<char> text, char first) {
  for (char& c : text) c = static_cast<char>(c >= first && c < first + 26 ? c ^ 0x20 : c);
}

constexpr int32_t kFinalSigma = 0x3C2, kSharpS = 0xDF;
int32_t lower_case_code_point(int32_t code) { return code == kFinalSigma ? code + 1 : utf8proc_tolower(code); }
int32_t upper_case_code_point(int32_t code) { return code == kSharpS ? code : utf8proc_toupper(code); }

// Maps each code point beyond ASCII. That may change the length of the text.
void map_non_ascii_code_points(std::string& text, int32_t (*map)(int32_t)) {
  const auto is_ascii = [](char c) { return (c & 0x80) == 0; };
  if (std::ranges::all_of(text, is_ascii)) return;
  std::string mapped;
  mapped.reserve(text.size());
  const auto* const bytes = reinterpret_cast<const utf8proc_uint8_t*>(text.data());
  for (size_t at = 0; at < text.size();) {
    int32_t code = 0;
    const auto left = static_cast<utf8proc_ssize_t>(text.size() - at);
    const utf8proc_ssize_t length = is_ascii(text[at]) ? 0 : utf8proc_iterate(bytes + at, left, &code);
    if (length <= 0) {
      mapped += text[at++];
      continue;
    }
    std::array<utf8proc_uint8_t, 4> encoded{};
    const auto size = static_cast<size_t>(utf8proc_encode_char(map(code), encoded.data()));
    mapped.append(reinterpret_cast<const char*>(encoded.data()), size);
    at += static_cast<size_t>(length);
  }
  text = std::move(mapped);
}

bool is_stop_word(const Definition& index, std::string_view word) {
  if (index.stop_words) return std::binary_search(index.stop_words->begin(), index.stop_words->end(), word);
  return word.size() <= 5 && std::ranges::binary_search(kUsualStopWords, word);
}

constexpr std::string_view kWhitespace = " \t\n\v\f\r";  // the bytes of is_blank()

}  // namespace

std::string unescaped(std::string_view text) {
  std::string out;
  for (size_t at = 0; at < text.size(); ++at) out += text[text[at] == '\\' && at + 1 < text.size() ? ++at : at];
  return out;
}

std::string unescaped_tag(std::string_view text) {
  const auto is_escapable = [](char c) { return is_blank(c) || c == '_' || (c > ' ' && c < 0x7F && !is_word_byte(c)); };
  std::string out;
  for (size_t at = 0; at < text.size(); ++at)
    out += text[text[at] == '\\' && at + 1 < text.size() && is_escapable(text[at + 1]) ? ++at : at];
  return out;
}

void fold_case(std::string& text, CaseFolding folding) {
  if (folding == CaseFolding::kFixedTable) return fold_case_by_fixed_table(text);
  map_non_ascii_code_points(text, lower_case_code_point);
  flip_ascii_letter_case(text, 'A');
}

void convert_to_upper_case(std::string& text) {
  map_non_ascii_code_points(text, upper_case_code_point);
  flip_ascii_letter_case(text, 'a');
}

std::optional<double> parse_search_number(std::string_view text) {
  if (text.starts_with('+') && !text.starts_with("+-")) text.remove_prefix(1);
  double number = 0;
  return parse_whole_text(text, number) && !std::isnan(number) ? std::optional(number) : std::nullopt;
}

std::string number_text(double number) {
  if (std::isnan(number)) return "nan";
  if (std::fabs(number) < 1e17 && number == std::trunc(number)) return std::to_string(static_cast<int64_t>(number));
  char text[32];
  return {text, std::to_chars(text, std::end(text), number).ptr};
}

std::optional<GeoPoint> parse_geo_point_text(std::string_view text) {
  text = trimmed(text, kWhitespace);
  const size_t gap = text.find(text.contains(',') ? ',' : ' ');
  if (gap == std::string_view::npos) return std::nullopt;
  const auto east = parse_search_number(trimmed(text.substr(0, gap), kWhitespace)),
             north = parse_search_number(trimmed(text.substr(gap + 1), kWhitespace));
  if (!east || !north || !GeoPoint{*east, *north}.is_valid()) return std::nullopt;
  return GeoPoint{*east, *north};
}

void put_sortable_double(std::string& out, double number) {
  const auto bits = std::bit_cast<uint64_t>(number == 0 ? 0.0 : std::isnan(number) ? double{NAN} : number);
  put_big_u64(out, (bits & kSignOfDouble) != 0 ? ~bits : bits | kSignOfDouble);
}

double decode_sortable_double(const char* bytes) {
  const uint64_t bits = get_big_u64(bytes);
  return std::bit_cast<double>((bits & kSignOfDouble) != 0 ? bits ^ kSignOfDouble : ~bits);
}

std::string first_string_after_prefix(std::string_view prefix) {
  std::string behind(prefix.substr(0, prefix.find_last_not_of('\xFF') + 1));
  if (!behind.empty()) behind.back() = static_cast<char>(behind.back() + 1);
  return behind;
}

// Pieces are folded in place, so the letters whose length may change are folded beforehand. ASCII letters wait, because
// the separator may be one.
Pieces::Pieces(const Definition& index, const Field& field, std::string_view value, std::string& buffer)
    : index_(index), field_(field), text_(buffer.assign(value)) {
  if (!field.case_sensitive && index.folding == CaseFolding::kUnicode)
    map_non_ascii_code_points(text_, lower_case_code_point);
}

std::span<char> Pieces::next_tag() {
  const size_t end = field_.whole_tags ? text_.size() : std::min(text_.find(field_.separator, at_), text_.size());
  const std::string_view tag = trimmed(std::string_view(text_).substr(at_, end - at_), kWhitespace);
  at_ = end + 1;
  return {text_.data() + (tag.data() - text_.data()), tag.size()};
}

std::span<char> Pieces::next_word() {
  char *const word = text_.data() + at_, *const end = text_.data() + text_.size(), *from = word, *to = word;
  while (from < end && (is_word_byte(*from) || (*from == '\\' && ++from < end))) *to++ = *from++;
  at_ += static_cast<size_t>(from - word) + 1;
  return {word, to};
}

bool Pieces::next(std::string_view& piece) {
  const bool tags = field_.type == FieldType::kTag;
  while (at_ <= text_.size()) {
    const std::span<char> found = tags ? next_tag() : next_word();
    if (!field_.case_sensitive)
      index_.folding == CaseFolding::kUnicode ? flip_ascii_letter_case(found, 'A') : fold_case_by_fixed_table(found);
    piece = {found.data(), found.size()};
    if (piece.empty() ? field_.index_empty && (tags || text_.empty()) : tags || !is_stop_word(index_, piece))
      return true;
  }
  return false;
}

std::vector<std::string_view> Pieces::collect_distinct(size_t limit) {
  std::unordered_set<std::string_view> seen;
  for (std::string_view piece; seen.size() <= limit && next(piece);) seen.insert(piece);
  return {seen.begin(), seen.end()};
}

}  // namespace cairn::server::search
