// Reading the words of an FT command, and the texts of its errors.
#pragma once

#include <initializer_list>
#include <map>

#include "server/commands/options.h"
#include "server/commands/search/definition.h"

namespace cairn::server::search {

inline constexpr size_t kCommandBytesMax = size_t{1} << 20, kCommandWordsMax = 16'384;
inline constexpr size_t kNestingMax = 128;  // The limit on the levels of a query or an expression.

using Params = std::map<std::string_view, std::string_view>;  // The values of PARAMS, by their names.

// The keyword that `word` is. Empty: none of them.
std::string_view find_matching_keyword(std::string_view word, std::initializer_list<std::string_view> keywords);

// Keeps the first error. Parsers continue with harmless values after it, and end their loops.
class Failure {
 public:
  bool failed() const { return !message_.empty(); }
  Error error() const { return {ErrorCode::kInvalidArgument, message_}; }

  void fail(std::string_view message);
  void fail(std::string_view before, std::string_view users_text, std::string_view after = {});
  void fail_as_unsupported(std::string_view feature);
  void fail_if_over_limit(size_t count, size_t maximum, std::string_view what);  // Fails if `count` is above `maximum`.

 private:
  std::string message_;
};

// A row in the table of the options that may stand in one place of a command.
template <class Parser>
struct Option {
  std::string_view word;
  void (*read)(Parser&) = nullptr;  // It reads what follows the word. Null: Cairn lacks the option, and says so.
};

class ArgumentReader {
 public:
  ArgumentReader(Words words, Failure& failure);

  Failure& failure() const { return failure_; }
  bool more() const { return at_ < words_.size() && !failure_.failed(); }
  Words rest() const { return words_.subspan(at_); }
  bool try_consume(std::string_view keyword);
  // Reads one option. False: the table lacks the next word.
  template <class Parser, size_t kCount>
  bool take_option(const Option<Parser> (&table)[kCount], Parser& parser) {
    for (const Option<Parser>& option : table) {
      if (!try_consume(option.word)) continue;
      last_option_ = option.word;
      option.read != nullptr ? option.read(parser) : failure_.fail_as_unsupported(option.word);
      return true;
    }
    return false;
  }
  std::string_view last_option() const { return last_option_; }  // The word as its table spells it.
  bool take_descending() { return !try_consume("ASC") && try_consume("DESC"); }

  // read_word(), read_words(), read_count() and read_number() fail if the words are not there.
  std::string_view read_word();
  Words read_words(uint64_t count);
  uint64_t read_count();
  double read_number();
  Words list() { return read_words(read_count()); }
  // Fails at the next word, which the caller does not know. It may be one of the features that Cairn lacks.
  void reject_next_argument(std::initializer_list<std::string_view> unsupported_features = {});

 private:
  Words words_;
  size_t at_ = 0;
  std::string_view last_option_;
  Failure& failure_;
};

}  // namespace cairn::server::search
