#include "server/commands/index/index_rows.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>

#include "base/checksum.h"
#include "base/codec.h"
#include "sharding/key_encoding.h"
#include "sharding/range_descriptor.h"
#include "sharding/slot.h"

namespace cairn::server::indexing {
namespace {
constexpr size_t kKeyspaceBytes = 5;
constexpr std::string_view kEndOfTerm("\0\1", 2);
constexpr char kIndexKind = static_cast<char>(sharding::RowKind::kIndex);
constexpr char kHeadWithDoubts = 'J';
constexpr uint64_t kDoubtStepMs = 1U << 16;
}  // namespace

std::string doubt_term(uint64_t from_ms) {
  std::string term("\xF3");
  put_big_u64(term, from_ms / kDoubtStepMs);
  return term;
}

std::string make_index_row_prefix(std::string_view key_prefix, Part part) {
  constexpr size_t kUsualRest = 64;
  std::string row_key;
  row_key.reserve(key_prefix.size() + kUsualRest);
  row_key.append(key_prefix).push_back(kIndexKind);
  row_key.push_back(static_cast<char>(part));
  return row_key;
}

std::string term_record_row_key(std::string_view key_prefix, Part part, uint32_t index) {
  std::string row_key = make_index_row_prefix(key_prefix, part);
  put_big_u32(row_key, index);
  return row_key;
}

std::string key_for_global_index_term(uint32_t index, std::string_view term) {
  return fmt::format("{}{}:{:016x}", kTermKey, index, hash64(term));
}

std::optional<uint32_t> index_id_of_row(std::string_view row_key) {
  const std::string_view key_prefix = sharding::key_prefix_of(row_key), rest = row_key.substr(key_prefix.size());
  if (key_prefix.empty() || rest.size() < 2 || rest[0] != kIndexKind) return std::nullopt;
  const auto part = static_cast<Part>(rest[1]);
  if (part == Part::kRecord || part == Part::kPublished)
    return rest.size() == 2 + sizeof(uint32_t) ? std::optional(get_big_u32(&rest[2])) : std::nullopt;
  const std::string name = part == Part::kOwner ? user_key_from_row_prefix(key_prefix) : "";
  if (!name.starts_with(kTermKey)) return std::nullopt;
  uint32_t index = 0;
  std::from_chars(&name[kTermKey.size()], &name[name.size()], index);
  return index;
}

bool is_posting_row(std::string_view row_key) {
  const std::string_view key_prefix = sharding::key_prefix_of(row_key), rest = row_key.substr(key_prefix.size());
  return !key_prefix.empty() && rest.size() > 1 && rest[0] == kIndexKind &&
         static_cast<Part>(rest[1]) == Part::kPosting;
}

std::string user_key_from_row_prefix(std::string_view key_prefix) {
  std::string name;
  // The call fails because the prefix has no row kind, but it has set `name` by then.
  (void)sharding::user_key_of_meta_row(key_prefix, name);
  return name;
}

std::string_view user_key_at_position(std::string_view position, std::string& buffer) {
  constexpr size_t kSlotAndHashBytes = 2 + 4;
  const std::string_view escaped =
      position.substr(kSlotAndHashBytes, position.size() - kSlotAndHashBytes - kEndOfTerm.size());
  if (!escaped.contains('\0')) return escaped;
  return buffer = user_key_from_row_prefix(row_key_at_position({}, position));
}

std::string_view strip_keyspace_prefix(std::string_view key_prefix) {
  return key_prefix.substr(std::min(kKeyspaceBytes, key_prefix.size()));
}

std::string first_key_position_in_slot(uint32_t slot) {
  std::string position;
  put_big_u16(position, static_cast<uint16_t>(slot));
  return position;
}

uint32_t slot_of_key_position(std::string_view position) {
  return position.size() < 2 ? 0 : get_big_u16(position.data());
}

std::string row_key_at_position(KeyspaceId keyspace, std::string_view position) {
  std::string row_key;
  sharding::append_keyspace_prefix(row_key, keyspace);
  return row_key += position;
}

Segment::Segment(KeyspaceId keyspace, const sharding::RangeDescriptor& range, uint32_t slot)
    : first_slot_(std::max(range.first_slot, slot / kSegmentSlots * kSegmentSlots)),
      end_slot_(std::min(range.last_slot + 1, (slot / kSegmentSlots + 1) * kSegmentSlots)),
      key_prefix_(sharding::slot_bound(keyspace, first_slot_)) {
  put_big_u32(key_prefix_, 0);  // 0 is not the hash of the empty name, so no user key has this prefix.
  key_prefix_ += kEndOfTerm;
}

std::string Segment::prefix_of_all_rows() const { return key_prefix_ + kIndexKind; }

std::string Segment::postings_lower_bound_key(uint32_t index, std::string_view term) const {
  std::string row_key = postings_prefix(index);
  for (const char byte : term) {
    row_key.push_back(byte);
    if (byte == '\0') row_key.push_back('\xFF');
  }
  return row_key;
}

std::string Segment::postings_prefix(uint32_t index, std::string_view term) const {
  std::string row_key = postings_lower_bound_key(index, term);
  row_key += kEndOfTerm;
  return row_key;
}

std::string_view key_position_from_posting(std::string_view posting_suffix) {
  const size_t end = posting_suffix.find(kEndOfTerm);
  return end == std::string_view::npos ? "" : posting_suffix.substr(end + kEndOfTerm.size());
}

std::string Head::encode() const {
  std::string row(1, doubts_from != 0 ? kHeadWithDoubts : kIndexKind);  // No meta row begins with either byte.
  if (doubts_from != 0) put_varint(row, doubts_from);
  put_varint(row, built);
  put_varint(row, version);
  return row += cursor;
}

Head Head::decode(std::string_view row) {
  if (row.empty()) return {};
  Decoder in(row.substr(1));
  const auto doubts_from = static_cast<uint32_t>(row.front() == kHeadWithDoubts ? in.varint() : 0);
  return {static_cast<uint32_t>(in.varint()), in.varint(), std::string(in.rest()), doubts_from};
}

}  // namespace cairn::server::indexing
