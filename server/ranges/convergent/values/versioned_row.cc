#include "server/ranges/convergent/values/versioned_row.h"

#include <algorithm>
#include <ranges>

#include "base/codec.h"
#include "consensus/convergent/expiry.h"

namespace cairn::server {
namespace {
using consensus::Part;
using consensus::Stamp;
using consensus::Versioned;

// Returns the ordinary meta row header with which a versioned row begins. SCAN and key counts read only this part.
std::string encode_versioned_row_header(ValueType type, uint64_t expire_ms) {
  const Encoding collection = type == ValueType::kHash ? Encoding::kInlineHash : Encoding::kSet;
  std::string row;
  append_meta_header(row, type == ValueType::kString ? Encoding::kString : collection, expire_ms);
  row[1] = static_cast<char>(row[1] | kVersioned);
  return row;
}

std::optional<Versioned> decode_row_stamps(std::string_view row) {
  MetaRow meta;
  if (!decode_meta_row(row, meta) || !meta.versioned) return std::nullopt;
  return Versioned::decode_stamps(meta.payload);
}
}  // namespace

std::optional<ValueType> redis_value_type_of(Part::Kind kind) {
  if (kind == Part::Kind::kExpiry) return std::nullopt;
  if (kind == Part::Kind::kMember) return ValueType::kSet;
  return kind == Part::Kind::kText || kind == Part::Kind::kCount ? ValueType::kString : ValueType::kHash;
}

std::optional<ValueType> redis_value_type_of(const Versioned& state) {
  for (const Part& part : std::views::reverse(state.parts)) {
    if (const auto type = redis_value_type_of(part.kind)) return type;
  }
  return std::nullopt;
}

std::string encode_row(const Versioned& state) {
  const auto type = redis_value_type_of(state);
  const uint64_t expire_ms = type ? consensus::Expiries(state).last_value_deadline_ms(state.parts) : kDeletedAtMs;
  std::string row = encode_versioned_row_header(type.value_or(ValueType::kString), expire_ms);
  state.encode(row);
  return row;
}

std::optional<Versioned> decode_row(std::string_view row) {
  if (row.empty()) return Versioned();
  MetaRow meta;
  if (!decode_meta_row(row, meta) || !meta.versioned) return std::nullopt;
  return Versioned::decode(meta.payload);
}

uint64_t newest_write_timestamp(std::string_view row) {
  return decode_row_stamps(row).value_or(Versioned()).newest_stamp_time();
}

uint64_t deletion_or_expiry_time_ms(std::string_view row) {
  MetaRow meta;
  return decode_meta_row(row, meta) ? meta.expire_ms : 0;
}

uint64_t purgeable_from_ms(std::string_view row) {
  const uint64_t dead = deletion_or_expiry_time_ms(row);
  return dead == 0 ? 0 : std::max(dead, Stamp::ms_of(newest_write_timestamp(row)));
}

std::string row_with_stamps_only(std::string_view row) {
  const auto state = decode_row_stamps(row);
  return state ? encode_row(*state) : std::string(row);
}

std::string row_to_hand_over(std::string_view own, std::string_view theirs, uint64_t since_ms) {
  auto mine = decode_row(own);
  const auto other = decode_row(theirs);
  if (!mine || !other) return {};
  std::erase_if(mine->parts, [&](const Part& part) {
    const uint64_t written_ms = part.written_ms != 0 ? part.written_ms : Stamp::ms_of(part.dot.time);
    return written_ms < since_ms && !std::ranges::binary_search(other->parts, part.dot, {}, &Part::dot);
  });
  const Versioned both = merge(*mine, *other);
  return both.parts == other->parts ? std::string() : encode_row(both);
}

std::string encode_simple_string_row(Stamp stamp, std::string_view text) {
  std::string row = encode_versioned_row_header(ValueType::kString, 0);
  row.reserve(row.size() + 1 + sizeof(Stamp) + text.size());
  Versioned::encode_single_string(row, stamp, text);
  return row;
}

bool decode_simple_string_row(std::string_view row, Stamp& stamp, std::string_view& text) {
  return row.size() > 2 && row[1] == static_cast<char>(kVersioned) &&
         Versioned::decode_single_string(row.substr(2), stamp, text);
}

bool is_absent_or_simple_string(std::string_view row) {
  Stamp stamp;
  std::string_view text;
  return row.empty() || decode_simple_string_row(row, stamp, text);
}

bool is_large_merge(std::string_view own, std::string_view other) {
  return own.size() + other.size() > kTakenApartOnLoopMax &&
         !(is_absent_or_simple_string(own) && is_absent_or_simple_string(other)) && own != other;
}

MergedRow merge_rows(std::string_view own, std::string_view other) {
  if (own == other) return {};
  Stamp own_stamp, other_stamp;
  std::string_view text;
  if (decode_simple_string_row(other, other_stamp, text) &&
      (own.empty() || decode_simple_string_row(own, own_stamp, text))) {
    if (own_stamp >= other_stamp) return {.newest = own_stamp.time};
    return {.changed = true, .row = std::string(other)};
  }
  const auto mine = decode_row(own), theirs = decode_row(other);
  if (!mine || !theirs) return {.malformed = true};
  const Versioned both = merge(*mine, *theirs);
  const bool changed = both != *mine;
  return {.changed = changed,
          .newest = both != *theirs ? mine->newest_stamp_time() : 0,
          .row = changed ? encode_row(both) : ""};
}

}  // namespace cairn::server
