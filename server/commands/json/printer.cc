#include "server/commands/json/printer.h"

#include <array>
#include <charconv>
#include <cmath>

#include "server/resp/reply_limit.h"

namespace cairn::server::json {
namespace {
// The letter behind the backslash for each byte that needs one, and 0 for all others.
constexpr auto kEscapes = [] {
  std::array<char, 256> letters{};
  for (size_t byte = 0; byte < ' '; ++byte) letters[byte] = 'u';
  constexpr std::string_view kBytes = "\b\f\n\r\t\"\\", kLetters = "bfnrt\"\\";
  for (size_t i = 0; i < kBytes.size(); ++i) letters[static_cast<uint8_t>(kBytes[i])] = kLetters[i];
  return letters;
}();

// Looks at eight bytes at a time. A byte below a bound borrows its high bit when that bound is subtracted.
[[gnu::always_inline]] inline bool needs_escape(std::string_view text) {
  constexpr uint64_t kEach = 0x0101010101010101;
  const auto below = [](uint64_t word, uint64_t bound) { return (word - bound * kEach) & ~word & 0x80 * kEach; };
  uint64_t found = 0;
  const char *at = text.data(), *const end = at + text.size();
  for (; end - at >= 8; at += 8) {
    const auto word = get_fixed<uint64_t>(at);
    found |= below(word, ' ') | below(word ^ '"' * kEach, 1) | below(word ^ '\\' * kEach, 1);
  }
  for (; at != end; ++at) found |= static_cast<uint8_t>(kEscapes[static_cast<uint8_t>(*at)]);
  return found != 0;
}

// Appends a text that needs no escape, in quotes.
[[gnu::always_inline]] inline void put_quoted(std::string& out, std::string_view text) {
  write_fixed(write_raw(write_fixed(extend(out, text.size() + 2), '"'), text), '"');
}

void print_double(double number, std::string& out) {
  constexpr double kPlainLeast = 1e-5, kPlainBound = 1e16;
  std::array<char, 48> digits{};
  const bool plain = number == 0 || (std::abs(number) >= kPlainLeast && std::abs(number) < kPlainBound);
  const auto form = plain ? std::chars_format::fixed : std::chars_format::scientific;
  const std::string_view text(digits.data(), std::to_chars(digits.begin(), digits.end(), number, form).ptr);
  if (plain) {
    put_raw(out, text);
    if (!text.contains('.')) put_raw(out, ".0");
    return;
  }
  // The exponent loses its plus and its leading zero.
  const size_t sign = text.find('e') + 1;
  put_raw(out, text.substr(0, text[sign] == '-' ? sign + 1 : sign));
  put_raw(out, text.substr(text.find_first_not_of('0', sign + 1)));
}
}  // namespace

void print_number(const Value& number, std::string& out) {
  if (number.kind == Kind::kDouble) return print_double(number.number(), out);
  std::array<char, 24> digits{};
  const auto end = number.kind == Kind::kUnsigned
                       ? std::to_chars(digits.begin(), digits.end(), number.bits)
                       : std::to_chars(digits.begin(), digits.end(), static_cast<int64_t>(number.bits));
  put_raw(out, {digits.data(), end.ptr});
}

bool Printer::charge_output_bytes(size_t bytes) {
  if (out_.size() + bytes > kReplyBytesMax) source_.fail(kReplyTooLong);
  return source_.spend_on_bytes(bytes);
}

[[gnu::noinline]] void Printer::print_escaped(std::string_view text) {
  if (!charge_output_bytes(text.size())) return;
  const char* plain = text.data();
  for (const char& c : text) {
    const auto byte = static_cast<uint8_t>(c);
    const char letter = kEscapes[byte];
    if (letter == 0) continue;
    constexpr std::string_view kDigits = "0123456789abcdef";
    const std::array<char, 6> escaped{'\\', letter, '0', '0', kDigits[byte >> 4], kDigits[byte & 15]};
    put_raw(out_, {plain, &c});
    put_raw(out_, {escaped.data(), letter == 'u' ? escaped.size() : 2});
    plain = &c + 1;
  }
  put_raw(out_, {plain, text.data() + text.size()});
}

[[gnu::flatten]] void Printer::print_string(const Value& string) {
  if (!string.split && !needs_escape(string.content)) {
    if (charge_output_bytes(string.count)) put_quoted(out_, string.content);
    return;
  }
  put_u8(out_, '"');
  if (!string.split) print_escaped(string.content);
  for (Decoder list(string.split ? string.content : ""); !list.at_end() && !source_.stopped();)
    print_escaped(source_.charge_and_read_piece(read_run(list).piece).value_or(""));
  put_u8(out_, '"');
}

void Printer::break_line() {
  if (layout_.newline.empty() && layout_.indent.empty()) return;
  if (!charge_output_bytes(layout_.newline.size() + depth_ * layout_.indent.size())) return;
  out_ += layout_.newline;
  for (size_t level = 0; level < depth_; ++level) out_ += layout_.indent;
}

void Printer::begin_container(Kind container) {
  put_u8(out_, container == Kind::kArray ? '[' : '{');
  ++depth_;
  has_items_ = false;
}

void Printer::begin_item() {
  if (std::exchange(has_items_, true)) put_u8(out_, ',');
  break_line();
}

[[gnu::flatten]] void Printer::begin_member(std::string_view name) {
  begin_item();
  print_string({.kind = Kind::kString, .count = name.size(), .content = name, .encoded = {}});
  put_u8(out_, ':');
  if (!layout_.space.empty() && charge_output_bytes(layout_.space.size())) out_ += layout_.space;
}

void Printer::end_container(Kind container) {
  --depth_;
  if (std::exchange(has_items_, true)) break_line();
  put_u8(out_, container == Kind::kArray ? ']' : '}');
  if (out_.size() > kReplyBytesMax) source_.fail(kReplyTooLong);
}

void Printer::print(const Value& value) {
  switch (value.kind) {
    case Kind::kNull: return put_raw(out_, "null");
    case Kind::kFalse: return put_raw(out_, "false");
    case Kind::kTrue: return put_raw(out_, "true");
    case Kind::kDouble: source_.spend(4); [[fallthrough]];
    case Kind::kInteger:
    case Kind::kUnsigned: return print_number(value, out_);
    case Kind::kString: return print_string(value);
    case Kind::kArray:
    case Kind::kObject: break;
  }
  begin_container(value.kind);
  for (Items items(source_, value); items.next();) {
    value.kind == Kind::kObject ? begin_member(items.name) : begin_item();
    print(items.value);
  }
  end_container(value.kind);
}

std::string to_json_text(Source& source, const Value& value) {
  std::string text;
  Printer(source, text).print(value);
  return text;
}

}  // namespace cairn::server::json
