#include "server/commands/search/words.h"

#include "server/commands/command.h"
#include "server/commands/search/text.h"
#include "server/resp/number.h"

namespace cairn::server::search {

std::string_view keyword_among(std::string_view word, std::initializer_list<std::string_view> keywords) {
  for (const std::string_view keyword : keywords)
    if (equals_ignoring_case(word, keyword)) return keyword;
  return {};
}

void Failure::fail(std::string_view message) {
  if (!failed()) message_ = message;
}

void Failure::fail(std::string_view before, std::string_view users_text, std::string_view behind) {
  if (!failed()) message_.append(before).append(quote_for_error(users_text)).append(behind);
}

void Failure::refuse(std::string_view feature) {
  if (!failed()) message_.append("ERR Cairn does not support ").append(feature);
}

void Failure::limit(size_t count, size_t most, std::string_view what) {
  if (count > most && !failed()) message_.append("ERR more than ").append(std::to_string(most) + ' ').append(what);
}

ArgumentReader::ArgumentReader(Words words, Failure& failure) : words_(words), failure_(failure) {
  failure.limit(words.size(), kCommandWordsMax, "arguments");
  size_t bytes = 0;
  for (const std::string_view word : words) bytes += word.size();
  failure.limit(bytes, kCommandBytesMax, "bytes in the command");
}

bool ArgumentReader::take(std::string_view keyword) {
  if (!more() || !equals_ignoring_case(words_[at_], keyword)) return false;
  ++at_;
  return true;
}

std::string_view ArgumentReader::word() {
  const Words one = words(1);
  return one.empty() ? std::string_view() : one[0];
}

Words ArgumentReader::words(uint64_t count) {
  if (count > rest().size()) failure_.fail("ERR an argument is missing behind ", words_.empty() ? "" : words_.back());
  if (failure_.failed()) return {};
  at_ += count;
  return words_.subspan(at_ - count, count);
}

uint64_t ArgumentReader::count() {
  const std::string_view text = word();
  int64_t value = 0;
  if (parse_integer(text, value) && value >= 0) return static_cast<uint64_t>(value);
  failure_.fail("ERR ", text, " is not a count");
  return 0;
}

double ArgumentReader::number() {
  const std::string_view text = word();
  const auto value = number_in(text);
  if (!value) failure_.fail("ERR ", text, " is not a number");
  return value.value_or(0);
}

void ArgumentReader::reject(std::initializer_list<std::string_view> features) {
  const std::string_view text = word(), feature = keyword_among(text, features);
  if (!feature.empty()) failure_.refuse(feature);
  failure_.fail("ERR unknown argument ", text);
}

}  // namespace cairn::server::search
