#include "server/commands/search/scanner.h"

namespace cairn::server::search {

std::string_view Scanner::skip(size_t bytes) {
  const std::string_view skipped = rest().substr(0, bytes);
  at_ += skipped.size();
  return skipped;
}

void Scanner::skip_blanks() {
  while (is_blank(peek())) ++at_;
}

bool Scanner::take_without_skipping_blanks(std::string_view token) {
  return rest().starts_with(token) && !skip(token.size()).empty();
}

bool Scanner::take(std::string_view token) {
  skip_blanks();
  return take_without_skipping_blanks(token);
}

void Scanner::expect(std::string_view token) {
  if (!take(token)) syntax_error();
}

void Scanner::syntax_error() {
  // The client library Redis OM matches on the words "Syntax error".
  if (!failure_.failed()) failure_.fail("Syntax error at offset " + std::to_string(at_) + " near ", rest());
}

std::string_view Scanner::word() {
  const std::string_view text = rest();
  size_t end = 0;
  while (end < text.size() && (is_word_byte(text[end]) || (text[end] == '\\' && end + 1 < text.size())))
    end += text[end] == '\\' ? 2 : 1;
  return skip(end);
}

std::string_view Scanner::until(std::string_view ends) {
  const std::string_view text = rest();
  size_t end = 0;
  while (end < text.size() && !ends.contains(text[end])) end += text[end] == '\\' ? 2 : 1;
  return skip(end);
}

std::string_view Scanner::read_quoted_text() {
  const std::string_view quote = skip(1), text = until(quote);
  if (!take_without_skipping_blanks(quote)) syntax_error();
  return text;
}

}  // namespace cairn::server::search
