#include "server/cluster/convergent/versioned_row.h"

#include <ranges>

#include "base/codec.h"

namespace cairn::server {
namespace {
using consensus::Part;
using consensus::Stamp;
using consensus::Versioned;

// SCAN and the count of keys read only this.
std::string row_head(ValueType type, uint64_t expire_ms) {
  const Encoding collection = type == ValueType::kHash ? Encoding::kInlineHash : Encoding::kSet;
  std::string row;
  append_meta_header(row, type == ValueType::kString ? Encoding::kString : collection, expire_ms);
  row[1] = static_cast<char>(row[1] | kVersioned);
  return row;
}
}  // namespace

std::optional<ValueType> type_of(Part::Kind kind) {
  if (kind == Part::Kind::kExpiry) return std::nullopt;
  if (kind == Part::Kind::kMember) return ValueType::kSet;
  return kind == Part::Kind::kText || kind == Part::Kind::kCount ? ValueType::kString : ValueType::kHash;
}

std::optional<ValueType> type_of(const Versioned& state) {
  for (const Part& part : std::views::reverse(state.parts)) {
    if (const auto type = type_of(part.kind)) return type;
  }
  return std::nullopt;
}

uint64_t expiry_of(const Versioned& state) {
  for (const Part& part : std::views::reverse(state.parts)) {
    if (part.kind == Part::Kind::kExpiry) return part.number;
  }
  return 0;
}

std::string encode_row(const Versioned& state) {
  const auto type = type_of(state);
  std::string row = row_head(type.value_or(ValueType::kString), type ? expiry_of(state) : kDeletedAtMs);
  state.encode(row);
  return row;
}

std::optional<Versioned> decode_row(std::string_view row) {
  if (row.empty()) return Versioned();
  MetaRow meta;
  if (!decode_meta_row(row, meta) || !meta.versioned) return std::nullopt;
  return Versioned::decode(meta.payload);
}

uint64_t dead_since_ms(std::string_view row) {
  MetaRow meta;
  return decode_meta_row(row, meta) ? meta.expire_ms : 0;
}

std::string replaced_row(Stamp stamp, std::string_view text) {
  std::string row = row_head(ValueType::kString, 0);
  row.reserve(row.size() + 1 + sizeof(Stamp) + text.size());
  Versioned::encode_replaced(row, stamp, text);
  return row;
}

bool is_replaced_row(std::string_view row, Stamp& stamp, std::string_view& text) {
  return row.size() > 2 && row[1] == static_cast<char>(kVersioned) &&
         Versioned::decode_replaced(row.substr(2), stamp, text);
}

MergedRow merge_rows(std::string_view own, std::string_view other) {
  if (own == other) return {};
  Stamp own_stamp, other_stamp;
  std::string_view text;
  if (is_replaced_row(other, other_stamp, text) && (own.empty() || is_replaced_row(own, own_stamp, text))) {
    if (own_stamp >= other_stamp) return {.newest = own_stamp.time};
    return {.changed = true, .row = std::string(other)};
  }
  const auto mine = decode_row(own), theirs = decode_row(other);
  if (!mine || !theirs) return {.malformed = true};
  const Versioned both = merge(*mine, *theirs);
  const bool changed = both != *mine;
  return {.changed = changed, .newest = both != *theirs ? mine->newest() : 0, .row = changed ? encode_row(both) : ""};
}

}  // namespace cairn::server
