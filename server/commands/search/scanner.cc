#include "server/commands/search/scanner.h"

namespace cairn::server::search {

std::string_view Scanner::consume_bytes(size_t bytes) {
  const std::string_view skipped = rest().substr(0, bytes);
  at_ += skipped.size();
  return skipped;
}

void Scanner::skip_blanks() {
  while (is_blank(peek())) ++at_;
}

bool Scanner::try_consume_adjacent(std::string_view token) {
  return rest().starts_with(token) && !consume_bytes(token.size()).empty();
}

bool Scanner::try_consume(std::string_view token) {
  skip_blanks();
  return try_consume_adjacent(token);
}

void Scanner::expect(std::string_view token) {
  if (!try_consume(token)) fail_with_syntax_error();
}

void Scanner::fail_with_syntax_error() {
  // The client library Redis OM matches on the words "Syntax error".
  if (!failure_.failed()) failure_.fail("Syntax error at offset " + std::to_string(at_) + " near ", rest());
}

std::string_view Scanner::read_word() {
  const std::string_view text = rest();
  size_t end = 0;
  while (end < text.size() && (is_word_byte(text[end]) || (text[end] == '\\' && end + 1 < text.size())))
    end += text[end] == '\\' ? 2 : 1;
  return consume_bytes(end);
}

std::string_view Scanner::read_until_any_of(std::string_view ends) {
  const std::string_view text = rest();
  size_t end = 0;
  while (end < text.size() && !ends.contains(text[end])) end += text[end] == '\\' ? 2 : 1;
  return consume_bytes(end);
}

std::string_view Scanner::read_quoted_text() {
  const std::string_view quote = consume_bytes(1), text = read_until_any_of(quote);
  if (!try_consume_adjacent(quote)) fail_with_syntax_error();
  return text;
}

}  // namespace cairn::server::search
