#include "server/commands/search/text.h"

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

// What to add to a letter for its capital, and for its small letter.
constexpr auto kCaseShifts = [] {
  std::array<std::array<int8_t, 2>, 0x700> shifts{};
  for (const auto& [first, last, step, shift] : kCapitals) {
    for (int capital = first; capital <= last; capital += step) {
      shifts[place_of_letter(capital)][1] = static_cast<int8_t>(shift);
      if (int8_t& back = shifts[place_of_letter(capital + shift)][0]; back == 0) back = static_cast<int8_t>(-shift);
    }
  }
  return shifts;
}();

void change_case(std::span<char> text, bool to_small) {
  const char first = to_small ? 'A' : 'a';
  for (size_t at = 0; at < text.size(); ++at) {
    const auto lead = static_cast<uint8_t>(text[at]);
    if (lead >= first && lead < first + 26) text[at] ^= 0x20;
    if (lead < 0xC3 || (lead > 0xD6 && lead != 0xE1)) continue;
    const size_t length = lead == 0xE1 ? 3 : 2;
    int code = lead & 0x1F;
    size_t read = 1;
    for (; read < length && at + read < text.size() && (text[at + read] & 0xC0) == 0x80; ++read)
      code = code << 6 | (text[at + read] & 0x3F);
    if (read < length || (length == 3 && code >> 8 != 0x1E)) continue;
    code += kCaseShifts[place_of_letter(code)][to_small];
    for (; --read > 0; code >>= 6) text[at + read] = static_cast<char>(0x80 | (code & 0x3F));
    text[at] = static_cast<char>((lead & 0xE0) | code);
  }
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

void fold_case(std::span<char> text) { change_case(text, true); }

void raise_case(std::span<char> text) {
  change_case(text, true);
  change_case(text, false);
}

std::optional<double> number_in(std::string_view text) {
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

std::optional<GeoPoint> point_in(std::string_view text) {
  text = trimmed(text, kWhitespace);
  const size_t gap = text.find(text.contains(',') ? ',' : ' ');
  if (gap == std::string_view::npos) return std::nullopt;
  const auto east = number_in(trimmed(text.substr(0, gap), kWhitespace)),
             north = number_in(trimmed(text.substr(gap + 1), kWhitespace));
  if (!east || !north || !GeoPoint{*east, *north}.valid()) return std::nullopt;
  return GeoPoint{*east, *north};
}

void put_ordered(std::string& out, double number) {
  const auto bits = std::bit_cast<uint64_t>(number == 0 ? 0.0 : std::isnan(number) ? double{NAN} : number);
  put_big_u64(out, (bits & kSignOfDouble) != 0 ? ~bits : bits | kSignOfDouble);
}

double ordered_number(const char* bytes) {
  const uint64_t bits = get_big_u64(bytes);
  return std::bit_cast<double>((bits & kSignOfDouble) != 0 ? bits ^ kSignOfDouble : ~bits);
}

std::string behind_prefix(std::string_view prefix) {
  std::string behind(prefix.substr(0, prefix.find_last_not_of('\xFF') + 1));
  if (!behind.empty()) behind.back() = static_cast<char>(behind.back() + 1);
  return behind;
}

std::span<char> Pieces::next_tag() {
  const size_t end = std::min(text_.find(field_.separator, at_), text_.size());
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
    if (!field_.case_sensitive) fold_case(found);
    piece = {found.data(), found.size()};
    if (piece.empty() ? field_.index_empty && (tags || text_.empty()) : tags || !is_stop_word(index_, piece))
      return true;
  }
  return false;
}

std::vector<std::string_view> Pieces::distinct(size_t most) {
  std::unordered_set<std::string_view> seen;
  for (std::string_view piece; seen.size() <= most && next(piece);) seen.insert(piece);
  return {seen.begin(), seen.end()};
}

}  // namespace cairn::server::search
