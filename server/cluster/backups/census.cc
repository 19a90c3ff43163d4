#include "server/cluster/backups/census.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <span>

#include "base/checksum.h"
#include "base/fields.h"
#include "base/text.h"

namespace cairn::server {
namespace {
constexpr uint8_t kCensusFormat = 1;

void add_tally(Census::Tally& sum, const Census::Tally& more) {
  sum.keys += more.keys;
  sum.digest += more.digest;
}

uint64_t keys_in_database(const Census& census, uint64_t database) {
  return census.select_and_renumber_databases({{database, database}}).total_keys();
}
}  // namespace

// It shows more of a key than sharding::quoted() does, so that the key can be found among others with a long prefix.
std::string describe_key_in_database(uint64_t database, std::string_view key) {
  constexpr size_t kShownBytesMax = 256;
  const std::string shown = hex_escaped(key.substr(0, kShownBytesMax), "\"\\");
  return fmt::format("\"{}\"{} in database {}", shown, key.size() > kShownBytesMax ? "..." : "", database);
}

// A CRC is linear, so a sum of CRCs would often miss two keys that have swapped their values. The hash prevents that.
void Census::add_key(Group group, uint64_t checksum) { add_tally(tallies[group], {1, hash64("key", checksum)}); }

void Census::add_unreadable(uint64_t database, std::string_view key) {
  ++unreadable;
  if (unreadable_names.size() < kNamedMax) unreadable_names.push_back(describe_key_in_database(database, key));
}

void Census::merge_from(const Census& other) {
  for (const auto& [group, tally] : other.tallies) add_tally(tallies[group], tally);
  unreadable += other.unreadable;
  for (const std::string& name : other.unreadable_names) {
    if (unreadable_names.size() < kNamedMax) unreadable_names.push_back(name);
  }
}

Census Census::select_and_renumber_databases(const std::map<uint64_t, uint64_t>& numbers) const {
  Census census{.unreadable = unreadable, .unreadable_names = unreadable_names};
  for (const auto& [group, tally] : tallies) {
    const auto number = numbers.find(group.database);
    if (number != numbers.end()) add_tally(census.tallies[{number->second, group.key_class}], tally);
  }
  return census;
}

uint64_t Census::total_keys() const {
  uint64_t sum = 0;
  for (const auto& [group, tally] : tallies) sum += tally.keys;
  return sum;
}

std::string Census::describe_difference_from(const Census& expected) const {
  const auto [own, other] = std::ranges::mismatch(tallies, expected.tallies);
  if (own == tallies.end() && other == expected.tallies.end()) return {};
  const uint64_t database = std::min(own != tallies.end() ? own->first.database : UINT64_MAX,
                                     other != expected.tallies.end() ? other->first.database : UINT64_MAX);
  const uint64_t has = keys_in_database(*this, database), wanted = keys_in_database(expected, database);
  if (has != wanted) return fmt::format("database {} has {} keys in place of {}", database, has, wanted);
  return fmt::format("database {} has {} keys as it should, but another digest", database, has);
}

std::string Census::describe_unreadable_keys() const {
  constexpr size_t kListedMax = 20;
  if (unreadable == 0) return {};
  const auto listed = std::span(unreadable_names).first(std::min(kListedMax, unreadable_names.size()));
  return fmt::format("{} unreadable key{}: {}{}", unreadable, unreadable == 1 ? "" : "s", fmt::join(listed, ", "),
                     unreadable > listed.size() ? ", and others" : "");
}

std::string Census::encode() const { return cairn::encode_fields(kCensusFormat, *this); }

std::optional<Census> Census::decode(std::string_view bytes) {
  return cairn::decode_fields<Census>(kCensusFormat, bytes);
}

}  // namespace cairn::server
