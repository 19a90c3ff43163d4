#include "server/commands/search/words.h"

#include "server/commands/command.h"
#include "server/commands/search/text.h"
#include "server/resp/number.h"

namespace cairn::server::search {

std::string_view find_matching_keyword(std::string_view word, std::initializer_list<std::string_view> keywords) {
  for (const std::string_view keyword : keywords)
    if (equals_ignoring_case(word, keyword)) return keyword;
  return {};
}

void Failure::fail(std::string_view message) {
  if (!failed()) message_ = message;
}

void Failure::fail(std::string_view before, std::string_view users_text, std::string_view after) {
  if (!failed()) message_.append(before).append(quote_for_error(users_text)).append(after);
}

void Failure::fail_as_unsupported(std::string_view feature) {
  if (!failed()) message_.append("ERR Cairn does not support ").append(feature);
}

void Failure::fail_if_over_limit(size_t count, size_t maximum, std::string_view what) {
  if (count > maximum && !failed())
    message_.append("ERR more than ").append(std::to_string(maximum) + ' ').append(what);
}

ArgumentReader::ArgumentReader(Words words, Failure& failure) : words_(words), failure_(failure) {
  failure.fail_if_over_limit(words.size(), kCommandWordsMax, "arguments");
  size_t bytes = 0;
  for (const std::string_view word : words) bytes += word.size();
  failure.fail_if_over_limit(bytes, kCommandBytesMax, "bytes in the command");
}

bool ArgumentReader::try_consume(std::string_view keyword) {
  if (!more() || !equals_ignoring_case(words_[at_], keyword)) return false;
  ++at_;
  return true;
}

std::string_view ArgumentReader::read_word() {
  const Words one = read_words(1);
  return one.empty() ? std::string_view() : one[0];
}

Words ArgumentReader::read_words(uint64_t count) {
  if (count > rest().size()) failure_.fail("ERR an argument is missing behind ", words_.empty() ? "" : words_.back());
  if (failure_.failed()) return {};
  at_ += count;
  return words_.subspan(at_ - count, count);
}

uint64_t ArgumentReader::read_count() {
  const std::string_view text = read_word();
  int64_t value = 0;
  if (parse_integer(text, value) && value >= 0) return static_cast<uint64_t>(value);
  failure_.fail("ERR ", text, " is not a count");
  return 0;
}

double ArgumentReader::read_number() {
  const std::string_view text = read_word();
  const auto value = parse_search_number(text);
  if (!value) failure_.fail("ERR ", text, " is not a number");
  return value.value_or(0);
}

void ArgumentReader::reject_next_argument(std::initializer_list<std::string_view> unsupported_features) {
  const std::string_view text = read_word(), feature = find_matching_keyword(text, unsupported_features);
  if (!feature.empty()) failure_.fail_as_unsupported(feature);
  failure_.fail("ERR unknown argument ", text);
}

}  // namespace cairn::server::search
