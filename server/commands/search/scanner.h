// Reads a query or an expression byte by byte.
#pragma once

#include "server/commands/search/text.h"
#include "server/commands/search/words.h"

namespace cairn::server::search {

// After a failure the scanner acts as if the text had ended.
class Scanner {
 public:
  Scanner(std::string_view text, Failure& failure) : text_(text), failure_(failure) {}

  std::string_view rest() const { return failure_.failed() ? std::string_view() : text_.substr(at_); }
  bool more() const { return !rest().empty(); }
  char peek(size_t ahead = 0) const { return ahead < rest().size() ? rest()[ahead] : '\0'; }
  char previous() const { return at_ > 0 ? text_[at_ - 1] : '\0'; }
  std::string_view consume_bytes(size_t bytes);
  void skip_blanks();
  bool try_consume_adjacent(std::string_view token);
  bool try_consume(std::string_view token);  // Like try_consume_adjacent(), but skips blanks first.
  void expect(std::string_view token);
  void fail_with_syntax_error();

  // The next three functions keep backslashes, and never end at a byte that a backslash escapes.
  std::string_view read_word();
  std::string_view read_until_any_of(std::string_view ends);
  std::string_view read_quoted_text();  // Requires: the next byte is the quote.

 private:
  std::string_view text_;
  size_t at_ = 0;
  Failure& failure_;
};

}  // namespace cairn::server::search
