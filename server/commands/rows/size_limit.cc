#include "server/commands/rows/size_limit.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <utility>

#include "base/ascii.h"
#include "base/fields.h"

namespace cairn::server {

std::optional<EvictionPolicy> parse_eviction_policy(std::string_view name) {
  const auto* const found = std::ranges::find(kEvictionPolicyNames, ascii_lower(name));
  if (found == kEvictionPolicyNames.end()) return std::nullopt;
  return static_cast<EvictionPolicy>(found - kEvictionPolicyNames.begin());
}

void fields(auto& io, SizeLimitChange& change) {
  std::string_view name = change.policy ? to_string(*change.policy) : std::string_view();
  io(name);
  if (io.kReads) change.policy = parse_eviction_policy(name);
  io.require(name.empty() || change.policy);
  if (io.continues(change.max_bytes.has_value())) io(as_present(change.max_bytes));
}
std::string SizeLimitChange::encode() const { return to_bytes(*this); }
std::optional<SizeLimitChange> SizeLimitChange::decode(std::string_view bytes) {
  return from_bytes<SizeLimitChange>(bytes);
}

bool parse_memory(std::string_view text, uint64_t& bytes) {
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), bytes);
  if (error != std::errc{}) return false;
  std::string suffix(end, text.data() + text.size());
  for (char& c : suffix) c = static_cast<char>(c >= 'A' && c <= 'Z' ? c + 32 : c);
  constexpr std::pair<std::string_view, uint64_t> kUnits[] = {
      {"", 1},          {"b", 1},          {"k", 1000},          {"kb", 1024},
      {"m", 1'000'000}, {"mb", 1'048'576}, {"g", 1'000'000'000}, {"gb", 1'073'741'824}};
  for (const auto& [name, size] : kUnits) {
    if (suffix == name) return !__builtin_mul_overflow(bytes, size, &bytes);
  }
  return false;
}

std::string human_bytes(uint64_t bytes) {
  constexpr std::pair<uint64_t, char> kUnits[] = {
      {1ull << 40, 'T'}, {1ull << 30, 'G'}, {1ull << 20, 'M'}, {1ull << 10, 'K'}};
  for (const auto& [size, name] : kUnits) {
    if (bytes >= size) return fmt::format("{:.2f}{}", static_cast<double>(bytes) / static_cast<double>(size), name);
  }
  return fmt::format("{}B", bytes);
}

}  // namespace cairn::server
