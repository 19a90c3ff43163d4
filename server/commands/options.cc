#include "server/commands/options.h"

#include <algorithm>

#include "base/assert.h"

namespace cairn::server {

std::string quote_for_error(std::string_view text) {
  size_t shown = std::min<size_t>(text.size(), 64);
  while (shown > 61 && shown < text.size() && (text[shown] & 0xC0) == 0x80) --shown;  // not within a character
  std::string out = "'";
  for (const char c : text.substr(0, shown)) out += static_cast<uint8_t>(c) < ' ' || c == 0x7F ? '?' : c;
  return out.append(shown < text.size() ? "...'" : "'");
}

const OptionSpec* OptionReader::find_option_spec(std::string_view word) const {
  for (const OptionSpec& option : table_) {
    if (equals_ignoring_case(word, option.word)) return &option;
  }
  return nullptr;
}

Argv OptionReader::consume_arguments(size_t count) {
  CAIRN_ASSERT(count <= rest_.size());
  const Argv taken = rest_.first(count);
  rest_ = rest_.subspan(count);
  return taken;
}

bool OptionReader::next() {
  if (rest_.empty() || !error_.empty()) return false;
  const std::string_view word = consume_arguments(1)[0];
  const OptionSpec* option = find_option_spec(word);
  if (option == nullptr) {
    error_ = "unknown option " + quote_for_error(word);
  } else if (option->values > rest_.size()) {
    error_ = "an argument is missing behind " + std::string(option->word);
  } else {
    word_ = option->word;
    values_ = consume_arguments(option->values);
  }
  return error_.empty();
}

}  // namespace cairn::server
