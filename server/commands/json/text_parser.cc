#include "server/commands/json/text_parser.h"

#include <fmt/format.h>

#include <boost/json/basic_parser_impl.hpp>
#include <charconv>
#include <cmath>

namespace cairn::server::json {
namespace {

// Hands the events of Boost's parser to a Builder. Boost asks for these names.
class TextHandler {
 public:
  using Text = boost::json::string_view;
  using Code = boost::json::error_code;
  static constexpr size_t max_object_size = SIZE_MAX, max_array_size = SIZE_MAX;
  static constexpr size_t max_key_size = SIZE_MAX, max_string_size = SIZE_MAX;

  explicit TextHandler(size_t text_bytes) : builder(text_bytes + 16) {}

  static bool on_document_begin(Code& /*code*/) { return true; }
  static bool on_document_end(Code& /*code*/) { return true; }
  static bool on_number_part(Text /*text*/, Code& /*code*/) { return true; }  // The parser has all text at once.
  static bool on_comment_part(Text /*text*/, Code& /*code*/) { return true; }
  static bool on_comment(Text /*text*/, Code& /*code*/) { return true; }

  bool on_object_begin(Code& code) { return builder.begin_container(Kind::kObject) || refuse(kTooDeep, code); }
  bool on_array_begin(Code& code) { return builder.begin_container(Kind::kArray) || refuse(kTooDeep, code); }
  bool on_object_end(size_t /*count*/, Code& code) { return end(code); }
  bool on_array_end(size_t /*count*/, Code& code) { return end(code); }
  bool on_key_part(Text text, size_t /*all*/, Code& /*code*/) { return add_part(text); }
  bool on_string_part(Text text, size_t /*all*/, Code& /*code*/) { return add_part(text); }
  bool on_key(Text text, size_t all, Code& /*code*/) {
    builder.add_member_name(joined(text, all));
    parts_.clear();
    return true;
  }
  bool on_string(Text text, size_t all, Code& /*code*/) {
    builder.string(joined(text, all));
    parts_.clear();
    return true;
  }
  bool on_int64(int64_t number, Text text, Code& /*code*/) {
    number == 0 && text.starts_with('-') ? builder.real(-0.0) : builder.whole(number);
    return true;
  }
  bool on_uint64(uint64_t number, Text /*text*/, Code& /*code*/) {
    builder.whole(number);
    return true;
  }
  // Boost's own conversion may miss the nearest double. It only tells whether a number is too small or too large.
  bool on_double(double rough, Text text, Code& code) {
    double number = text.starts_with('-') ? -0.0 : 0.0;
    const bool in_range = std::from_chars(text.data(), text.data() + text.size(), number).ec == std::errc();
    if (!in_range && !(std::abs(rough) < 1)) return refuse("ERR the JSON text has a number that is too large", code);
    builder.real(number);
    return true;
  }
  bool on_bool(bool truth, Code& /*code*/) {
    builder.boolean(truth);
    return true;
  }
  bool on_null(Code& /*code*/) {
    builder.null();
    return true;
  }

  Builder builder;
  std::string_view refusal;

 private:
  bool refuse(std::string_view error, Code& code) {
    refusal = error;
    code = boost::json::error::exception;
    return false;
  }
  bool end(Code& code) {
    if (builder.size() > kDocumentBytesMax) return refuse(kTooLarge, code);
    builder.end_container();
    return true;
  }
  bool add_part(Text text) {
    parts_.append(text.data(), text.size());
    return true;
  }
  std::string_view joined(Text last, size_t all) {
    if (all == last.size()) return {last.data(), last.size()};
    add_part(last);
    return parts_;
  }

  std::string parts_;  // The parts of a string that has escapes.
};

}  // namespace

Result<Parsed> parse_json_text(std::string_view text) {
  constexpr std::string_view kByteOrderMark = "\xEF\xBB\xBF";
  const size_t skipped = text.starts_with(kByteOrderMark) ? kByteOrderMark.size() : 0;
  boost::json::parse_options options;
  options.max_depth = kDepthMax + 1;  // The Builder refuses first, in Cairn's words.
  boost::json::basic_parser<TextHandler> parser(options, text.size());
  boost::json::error_code code;
  const size_t read = skipped + parser.write_some(false, text.data() + skipped, text.size() - skipped, code);
  TextHandler& handler = parser.handler();
  if (!handler.refusal.empty()) return Error{ErrorCode::kInvalidArgument, std::string(handler.refusal)};
  if (!code && read == text.size()) return handler.builder.finish();
  const bool utf16 = text.starts_with("\xFF\xFE") || text.starts_with("\xFE\xFF");
  const std::string cause = utf16 ? "it is UTF-16, and must be UTF-8" : code ? code.message() : "more text follows";
  return Error{ErrorCode::kInvalidArgument, fmt::format("ERR invalid JSON at byte {}: {}", read, cause)};
}

// The parser checks the bytes of strings, so it gets the text as one string without the bytes that need an escape.
bool is_utf8(std::string_view text) {
  std::string quoted = "\"";
  for (const char byte : text) quoted += (byte & 0x80) == 0 ? ' ' : byte;
  return parse_json_text(quoted += '"').has_value();
}

}  // namespace cairn::server::json
