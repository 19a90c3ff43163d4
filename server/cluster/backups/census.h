// The count and the digest of a set of keys, and the keys that could not be read (docs/internals/formats/backups.md).
// Pure.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace cairn::server {

// Digests are sums, so they depend neither on the order of the keys nor on the ranges that hold them.
struct Census {
  // Some keyspaces delete expiring keys or series by the clock, even during a restore, so these are counted apart.
  enum class KeyClass : uint8_t { kLasting, kExpiring, kSeries };
  struct Group {
    uint64_t database = 0;
    KeyClass key_class = KeyClass::kLasting;
    friend auto operator<=>(const Group&, const Group&) = default;
  };
  struct Tally {
    uint64_t keys = 0, digest = 0;
    friend bool operator==(const Tally&, const Tally&) = default;
  };
  static constexpr size_t kNamedMax = 100;

  // The count and the digest of the readable keys, by database and class of key. No entry has zero keys.
  std::map<Group, Tally> tallies = {};
  uint64_t unreadable = 0;
  // The first kNamedMax unreadable keys, as describe_key_in_database() shows them.
  std::vector<std::string> unreadable_names = {};

  // `checksum` is the CRC-64 of the key's record in an RDB file, which has its name, expiry and value.
  void add_key(Group group, uint64_t checksum);
  void add_unreadable(uint64_t database, std::string_view key);
  void merge_from(const Census& other);
  // Returns the counts and digests of only the databases in `numbers`, which maps old database numbers to new ones.
  Census select_and_renumber_databases(const std::map<uint64_t, uint64_t>& numbers) const;

  uint64_t total_keys() const;
  // Says how the tallies differ from those of `expected`. Empty: they are equal.
  std::string describe_difference_from(const Census& expected) const;
  // A message with the number of unreadable keys and the first names. Empty: all keys were read.
  std::string describe_unreadable_keys() const;

  std::string encode() const;
  static std::optional<Census> decode(std::string_view bytes);
};

// Names a key for a message, in printable characters and with a bounded length.
std::string describe_key_in_database(uint64_t database, std::string_view key);

template <class Io>
void fields(Io& io, Census::Group& group) {
  io(group.database, group.key_class);
}
template <class Io>
void fields(Io& io, Census::Tally& tally) {
  io(tally.keys, tally.digest);
}
template <class Io>
void fields(Io& io, Census& census) {
  io(census.tallies, census.unreadable, census.unreadable_names);
}

}  // namespace cairn::server
