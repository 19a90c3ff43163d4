// Reads the options of a command by a table of their words, so that no word is passed over in silence.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "server/commands/command.h"

namespace cairn::server {

// Returns a user's text for a message: in quotes, cut short, and without control characters.
std::string quote_for_error(std::string_view text);

struct OptionSpec {
  std::string_view word;  // The word in upper case. A command may have it in any case.
  uint8_t values = 0;     // This many words must follow it.
};

class OptionReader {
 public:
  OptionReader(Argv words, std::span<const OptionSpec> table) : rest_(words), table_(table) {}

  // Moves to the next option. False: the words have ended, or error() tells what is wrong with the next one.
  bool next();
  bool is(std::string_view word) const { return word_ == word; }
  std::string_view value(size_t number = 0) const { return values_[number]; }
  // An option with a list looks at rest(), and takes the words that belong to it.
  Argv rest() const { return rest_; }
  Argv consume_arguments(size_t count);
  const OptionSpec* find_option_spec(std::string_view word) const;  // Null: the table lacks the word.

  // The text of an error reply without its prefix. It is empty while all is well.
  const std::string& error() const { return error_; }

 private:
  Argv rest_, values_;
  std::span<const OptionSpec> table_;
  std::string_view word_;
  std::string error_;
};

}  // namespace cairn::server
