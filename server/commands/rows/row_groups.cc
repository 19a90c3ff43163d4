#include "server/commands/rows/row_groups.h"

#include <algorithm>
#include <bit>
#include <utility>

#include "base/assert.h"

namespace cairn::server {
namespace {
// Each change replicates its whole group, so a new group is about as large as a leaf of a sorted set.
constexpr size_t kRowGroupBytesMax = 1024;
constexpr unsigned kGroupPlaceBitsMax = 4;
constexpr unsigned kGroupHashBitsMax = 24;  // The name of a group lacks the last byte of the hash.
constexpr uint64_t kGroupedRowOverhead = 10;

uint64_t place_named(std::string_view name) {
  return uint64_t{static_cast<uint8_t>(name[1])} << 32U | get_big_u32(&name[2]);
}
}  // namespace

std::string row_name_for_place(uint64_t place) {
  std::string name{kPlacePart, static_cast<char>(place >> 32U)};
  put_big_u32(name, static_cast<uint32_t>(place));
  return name;
}

size_t row_group_bytes_max(uint32_t packed_bytes_max) { return std::min<size_t>(packed_bytes_max, kRowGroupBytesMax); }

std::string RowGroups::name_of_group(std::string_view name) const {
  std::string group(1, name.front());
  if (name.front() == kPlacePart) {
    put_big_u32(group, static_cast<uint32_t>(place_named(name) >> place_bits_));
  } else {
    put_big_u32(group, get_big_u32(&name[1]) & ~(UINT32_MAX >> hash_bits_));
    group.pop_back();
  }
  return group;
}

std::string RowGroups::group_of(std::string_view name) const {
  const bool may_be_grouped =
      name.starts_with(kMemberPart)
          ? member_groups_ != 0 && name.size() >= kMemberAt
          : name.starts_with(kPlacePart) && name.size() == kPlaceNameBytes && place_named(name) < places_end_;
  return may_be_grouped ? name_of_group(name) : std::string();
}

void RowGroups::note_removal_of(std::string_view group) {
  if (group.starts_with(kMemberPart)) {
    CAIRN_ASSERT(member_groups_ > 0);
    --member_groups_;
  } else if (const uint64_t number = get_big_u32(&group[1]); (number + 1) << place_bits_ == places_end_) {
    places_end_ = number << place_bits_;
  }
}

uint64_t RowGroups::rows_with_members(uint64_t wanted, uint64_t all) const {
  if (member_groups_ == 0) return wanted;
  // An interval of hashes that had no member has no group either, so a few missing ones say nothing.
  const bool is_mostly_grouped = 2 * member_groups_ > uint64_t{1} << hash_bits_;
  return is_mostly_grouped ? 2 + wanted / std::max<uint64_t>(all / member_groups_ / 2, 1) : wanted;
}

void RowGroups::encode(std::string& out) const {
  put_u8(out, hash_bits_);
  put_u8(out, place_bits_);
  put_varint(out, member_groups_);
  put_varint(out, places_end_);
}

void RowGroups::decode(Decoder& in) {
  hash_bits_ = in.u8();
  place_bits_ = in.u8();
  member_groups_ = in.varint();
  places_end_ = in.varint();
  if (hash_bits_ <= kGroupHashBitsMax && place_bits_ <= kGroupPlaceBitsMax && any()) return;
  *this = {};
  in.fail();
}

bool write_changed_row_group(std::string_view group, std::string_view name, std::optional<std::string_view> value,
                             std::string& changed) {
  size_t before = 0, replaced = 0;  // The bytes in front of the row, and its own.
  const bool is_valid = visit_row_group(group, [&](std::string_view other, std::string_view other_value) {
    const int order = other.compare(name);
    if (order <= 0) (order < 0 ? before : replaced) += written_bytes(other) + written_bytes(other_value);
    return order < 0;
  });
  if (!is_valid) return false;
  changed.assign(group, 0, before);
  if (value) {
    put_bytes(changed, name);
    put_bytes(changed, *value);
  }
  changed.append(group, before + replaced);
  return true;
}

// The hashes do not spread evenly, and members come later. So the mean group gets at most half of its limit.
RowGroupWriter::RowGroupWriter(RowGroups& groups, Size size, Put put)
    : groups_(groups), bytes_max_(size.group_bytes_max), put_(std::move(put)) {
  CAIRN_ASSERT(!groups.any());
  if (size.members == 0) return;
  const uint64_t rows_of_group = bytes_max_ / 2 / (kGroupedRowOverhead + size.member_bytes / size.members);
  makes_groups_ = rows_of_group >= 2;
  if (!makes_groups_) return;
  const auto bits_of = [](uint64_t number) { return static_cast<unsigned>(std::bit_width(number)); };
  groups.place_bits_ = static_cast<uint8_t>(std::min(bits_of(rows_of_group) - 1, kGroupPlaceBitsMax));
  groups.hash_bits_ =
      static_cast<uint8_t>(std::min(bits_of((size.members - 1) >> groups.place_bits_), kGroupHashBitsMax));
}

void RowGroupWriter::add(std::string_view name, std::string_view value) {
  if (!makes_groups_ || (name.front() != kMemberPart && name.front() != kPlacePart)) return put_(name, value);
  if (std::string group = groups_.name_of_group(name); group != name_) {
    CAIRN_ASSERT_MSG(group > name_, "a group would be written twice");
    finish();
    name_ = std::move(group);
  }
  put_bytes(rows_, name);
  put_bytes(rows_, value);
}

void RowGroupWriter::finish() {
  if (rows_.size() > bytes_max_) {
    visit_row_group(rows_, [this](std::string_view name, std::string_view value) {
      put_(name, value);
      return true;
    });
  } else if (!rows_.empty()) {
    put_(name_, rows_);
    if (name_.front() == kMemberPart) ++groups_.member_groups_;
    if (name_.front() == kPlacePart)
      groups_.places_end_ = (uint64_t{get_big_u32(&name_[1])} + 1) << groups_.place_bits_;
  }
  rows_.clear();
}

}  // namespace cairn::server
