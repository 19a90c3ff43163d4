#include <algorithm>
#include <charconv>
#include <clocale>
#include <cstdlib>
#include <optional>

#include "base/ascii.h"
#include "base/codec.h"
#include "base/text.h"
#include "server/lua/json/json.h"
#include "server/lua/vm/characters.h"

namespace cairn::server::lua {
namespace {
// Whether `text` begins with a number that strtod reads and JSON does not have.
bool is_non_json_number(std::string_view text) {
  if (text.starts_with('+')) return true;
  text.remove_prefix(text.starts_with('-'));
  if (text.starts_with('0')) return text.size() > 1 && (to_lower(text[1]) == 'x' || is_digit(text[1]));
  const std::string word = ascii_lower(text.substr(0, 3));
  return word == "inf" || word == "nan";
}

class JsonDecoder {
 public:
  JsonDecoder(lua_State* state, const JsonSettings& settings, std::string_view text)
      : state_(state), settings_(settings), text_(text) {}

  void push_document() {
    advance();
    push_value(0);
    advance();
    if (token_.kind != kEnd) refuse("the end");
  }

 private:
  // The kind of a punctuation token is its character.
  enum Kind : char { kEnd, kString, kNumber, kBoolean, kNull, kError };
  struct Token {
    char kind = kEnd;
    size_t at = 0;
    std::string_view text{};  // The content of a string, or the message of an error.
    double number = 0;
  };

  char peek(size_t ahead = 0) const { return at_ + ahead < text_.size() ? text_[at_ + ahead] : '\0'; }
  void fail_token(std::string_view error) { token_ = {kError, at_, error}; }

  std::string_view token_name() const {
    switch (token_.kind) {
      case '{': return "T_OBJ_BEGIN";
      case '}': return "T_OBJ_END";
      case '[': return "T_ARR_BEGIN";
      case ']': return "T_ARR_END";
      case ':': return "T_COLON";
      case ',': return "T_COMMA";
      case kString: return "T_STRING";
      case kNumber: return "T_NUMBER";
      case kBoolean: return "T_BOOLEAN";
      case kNull: return "T_NULL";
      case kEnd: return "T_END";
      default: return token_.text;
    }
  }

  [[noreturn]] void refuse(const char* expected) {
    raise_error_with_location(state_, std::string("Expected ") + expected + " but found " + std::string(token_name()) +
                                          " at character " + std::to_string(token_.at + 1));
  }

  bool take_word(std::string_view word, Kind kind) {
    if (!text_.substr(at_).starts_with(word)) return false;
    at_ += word.size();
    token_.kind = kind;
    token_.text = word;
    return true;
  }

  void advance() {
    spend(kStepsPerElement / 2);
    for (; peek() == ' ' || peek() == '\t' || peek() == '\n' || peek() == '\r'; ++at_) spend(1);
    const char first = peek();
    token_ = {first, at_};
    if (first == '\0') return;
    if (first == '"') return read_string();
    if (first == '{' || first == '}' || first == '[' || first == ']' || first == ':' || first == ',') {
      ++at_;
    } else if (first == '-' || is_digit(first)) {
      const bool allowed = settings_.decode_invalid_numbers || !is_non_json_number(text_.substr(at_));
      allowed ? read_number() : fail_token("invalid number");
    } else if (!take_word("true", kBoolean) && !take_word("false", kBoolean) && !take_word("null", kNull)) {
      const bool allowed = settings_.decode_invalid_numbers && is_non_json_number(text_.substr(at_));
      allowed ? read_number() : fail_token("invalid token");
    }
  }

  void read_number() {
    size_t span = 0;
    for (; is_name_part(peek(span)) || std::string_view("+-.(").contains(peek(span)); ++span) spend(3);
    const char* const start = text_.data() + at_;
    auto [end, error] = std::from_chars(start, start + span, token_.number);
    if (error != std::errc() || end != start + span) {  // hexadecimal, out of range, or with a '+'
      static const locale_t c_locale = newlocale(LC_ALL_MASK, "C", nullptr);
      char* stop = nullptr;
      spend(kStepsPerNumber);
      token_.number = strtod_l(start, &stop, c_locale);
      end = stop;
    }
    if (end == start) return fail_token("invalid number");
    token_.kind = kNumber;
    at_ += static_cast<size_t>(end - start);
  }

  // Parses the UTF-16 code unit of a "\uXXXX" escape.
  std::optional<uint32_t> code_unit(size_t ahead) const {
    if (peek(ahead) != '\\' || peek(ahead + 1) != 'u') return std::nullopt;
    uint32_t unit = 0;
    for (size_t i = 2; i < 6; ++i) {
      const int digit = hex_digit(peek(ahead + i));
      if (digit < 0) return std::nullopt;
      unit = unit * 16 + static_cast<uint32_t>(digit);
    }
    return unit;
  }

  bool read_unicode_escape() {
    std::optional<uint32_t> code = code_unit(0);
    if (!code || (*code & 0xFC00) == 0xDC00) return false;
    if ((*code & 0xFC00) == 0xD800) {
      const uint32_t low = code_unit(6).value_or(0);
      if ((low & 0xFC00) != 0xDC00) return false;
      code = 0x10000 + ((*code & 0x3FF) << 10 | (low & 0x3FF));
      at_ += 6;
    }
    at_ += 6;
    append_utf8(unescaped_, *code);
    return true;
  }

  void read_string() {
    constexpr std::string_view kEscapes = "\"\\/btnfr", kEscaped = "\"\\/\b\t\n\f\r";
    unescaped_.clear();
    for (++at_; peek() != '"';) {
      if (peek() == '\0') return fail_token("unexpected end of string");
      spend(peek() == '\\' ? 6 : 1);
      if (peek() != '\\') {
        unescaped_ += text_[at_++];
      } else if (peek(1) == 'u') {
        if (!read_unicode_escape()) return fail_token("invalid unicode escape code");
      } else if (const size_t known = kEscapes.find(peek(1)); known != std::string_view::npos) {
        unescaped_ += kEscaped[known];
        at_ += 2;
      } else {
        return fail_token("invalid escape code");
      }
    }
    ++at_;
    token_.kind = kString;
    token_.text = unescaped_;
  }

  // Parses and pushes the value that begins at the current token. `depth` is its nesting depth.
  void push_value(int depth) {
    switch (token_.kind) {
      case kString: return push_text(state_, token_.text);
      case kNumber: return lua_pushnumber(state_, token_.number);
      case kBoolean: return lua_pushboolean(state_, token_.text == "true");
      case kNull: return lua_pushlightuserdata(state_, nullptr);
      case '{':
      case '[': return push_table(depth + 1);
      default: refuse("value");
    }
  }

  void push_table(int depth) {
    if (depth > std::min(settings_.decode_depth_max, kNestingMax) || !lua_checkstack(state_, 3)) {
      raise_error_with_location(state_, "Found too many nested data structures (" + std::to_string(depth) +
                                            ") at character " + std::to_string(at_));
    }
    spend_on_level(depth);
    const bool is_object = token_.kind == '{';
    const char closer = is_object ? '}' : ']';
    lua_newtable(state_);
    advance();
    if (token_.kind == closer) return;
    for (int index = 1;; ++index) {
      spend(kStepsPerElement);
      if (is_object) push_key();
      push_value(depth);
      is_object ? lua_rawset(state_, -3) : lua_rawseti(state_, -2, index);
      advance();
      if (token_.kind == closer) return;
      if (token_.kind != ',') refuse(is_object ? "comma or object end" : "comma or array end");
      advance();
    }
  }

  void push_key() {
    if (token_.kind != kString) refuse("object key string");
    push_text(state_, token_.text);
    advance();
    if (token_.kind != ':') refuse("colon");
    advance();
  }

  lua_State* state_;
  const JsonSettings& settings_;
  std::string_view text_;
  size_t at_ = 0;
  Token token_;
  Text unescaped_;
};
}  // namespace

void decode_json(lua_State* state, const JsonSettings& settings, std::string_view text) {
  if (text.size() >= 2 && text.substr(0, 2).contains('\0')) {
    raise_error_with_location(state, "JSON parser does not support UTF-16 or UTF-32");
  }
  JsonDecoder(state, settings, text).push_document();
}

}  // namespace cairn::server::lua
