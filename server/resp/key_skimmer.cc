#include "server/resp/key_skimmer.h"

#include <algorithm>

namespace cairn::server {
namespace {
constexpr size_t kSkimmedWordsMax = 16;
constexpr size_t kSkimmedKeyMax = 256;
constexpr size_t kSkimmedDigitsMax = 4;

// Of a line such as "$3\r\n".
bool skim_length(std::string_view input, char type, size_t& at, size_t& length) {
  if (at >= input.size() || input[at] != type) return false;
  const size_t first = ++at;
  const size_t end = std::min(input.size(), first + kSkimmedDigitsMax);
  for (length = 0; at < end && input[at] >= '0' && input[at] <= '9'; ++at)
    length = length * 10 + static_cast<size_t>(input[at] - '0');
  if (at == first || at == input.size() || input[at] != '\r') return false;
  at += 2;
  return true;
}

bool skim_command(std::string_view input, size_t& at, std::string_view& key) {
  size_t words = 0;
  if (!skim_length(input, '*', at, words) || words > kSkimmedWordsMax) return false;
  for (size_t word = 0; word < words; ++word) {
    size_t length = 0;
    if (!skim_length(input, '$', at, length) || at + length + 2 > input.size()) return false;
    if (word == 1 && length <= kSkimmedKeyMax) key = input.substr(at, length);
    at += length + 2;
  }
  return at <= input.size();
}
}  // namespace

SkimmedKeys skim_keys(std::string_view input, std::span<std::string_view> keys) {
  SkimmedKeys skimmed;
  for (size_t commands = 0; commands < keys.size(); ++commands) {
    std::string_view key;
    size_t at = skimmed.bytes;
    if (!skim_command(input, at, key)) break;
    skimmed.bytes = at;
    if (!key.empty() && (skimmed.keys == 0 || keys[skimmed.keys - 1] != key)) keys[skimmed.keys++] = key;
  }
  return skimmed;
}

}  // namespace cairn::server
