// A set or sorted set that is created whole stores neighbouring rows together, as one row
// (docs/internals/formats/collections.md). The overlay, the memtable and each compaction cost about as much for a group
// as for one member.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "base/codec.h"

namespace cairn::server {

// The names of rows that can be grouped: a member's begins with its hash, and a place's is its number.
inline constexpr char kMemberPart = 'e', kPlacePart = 'p';
inline constexpr size_t kMemberAt = 1 + sizeof(uint32_t), kPlaceNameBytes = 6;
std::string row_name_for_place(uint64_t place);

// Which groups a collection may still have. Groups are made only with the collection. A change rewrites its group, and
// one that grows too large becomes single rows for good.
//
// Invariant: if a group exists, it has all rows that belong into it.
class RowGroups {
 public:
  bool any() const { return member_groups_ != 0 || places_end_ != 0; }
  // Returns the name of the group to look at first. Empty: the row certainly stands alone.
  std::string group_of(std::string_view name) const;
  void note_removal_of(std::string_view group);
  // Estimates how many stored rows have `wanted` of `all` members.
  uint64_t rows_with_members(uint64_t wanted, uint64_t all) const;

  void encode(std::string& out) const;
  void decode(Decoder& in);

 private:
  friend class RowGroupWriter;
  std::string name_of_group(std::string_view name) const;

  uint8_t hash_bits_ = 0;   // The members of a group share so many leading bits of their hashes.
  uint8_t place_bits_ = 0;  // The places of a group differ only in so many low bits.
  uint64_t member_groups_ = 0;
  uint64_t places_end_ = 0;  // No group has this place or a higher one.
};

// Whether a row of a set or sorted set is a group. Its name is shorter than those of its rows, and sorts before them.
inline bool is_row_group(std::string_view name) {
  return name.starts_with(kMemberPart) ? name.size() < kMemberAt
                                       : name.starts_with(kPlacePart) && name.size() < kPlaceNameBytes;
}
size_t row_group_bytes_max(uint32_t packed_bytes_max);

// Calls `visit(name, value)` for the rows of a group, until it returns false. False: the group is malformed.
template <class Visit>
bool visit_row_group(std::string_view group, Visit visit) {
  Decoder in(group);
  for (bool more = true; more && !in.at_end();) {
    const std::string_view name = in.bytes(), value = in.bytes();
    if (name.size() < kMemberAt) return false;
    more = in.ok() && visit(name, value);
  }
  return in.ok() && !group.empty();
}
// Writes the group with this row added or replaced, or removed if there is no `value`. False: the group is malformed.
bool write_changed_row_group(std::string_view group, std::string_view name, std::optional<std::string_view> value,
                             std::string& changed);

// Gathers the rows of a new set or sorted set into groups.
class RowGroupWriter {
 public:
  using Put = std::function<void(std::string_view name, std::string_view value)>;
  struct Size {
    uint64_t members = 0;
    uint64_t member_bytes = 0;  // The bytes of all members together.
    size_t group_bytes_max = 0;
  };
  // `put` gets the rows to store. Members that are too long for groups pass through, as do rows of other parts.
  RowGroupWriter(RowGroups& groups, Size size, Put put);

  void add(std::string_view name, std::string_view value);  // Requires: the names of each part ascend.
  void finish();

 private:
  RowGroups& groups_;
  const size_t bytes_max_;
  const Put put_;
  bool makes_groups_ = false;
  std::string name_, rows_;  // The open group.
};

}  // namespace cairn::server
