#include "sharding/key_encoding.h"

#include <utility>

#include "base/checksum.h"
#include "base/codec.h"
#include "base/key_place.h"
#include "sharding/slot.h"
#include "sharding/token_keys.h"

namespace cairn::sharding {
namespace {
constexpr char kHashRows = 0x01, kOrderedRows = 0x02;
constexpr char kTokenKind = 'A';  // below every RowKind
constexpr char kIndexKind = static_cast<char>(RowKind::kIndex);
constexpr size_t kKeyspaceHeader = 4 + 1, kHeader = kKeyspaceHeader + 2 + 4;

constexpr std::string_view kKeyEnd("\x00\x01", 2);

// Where the user key begins; npos: it is no row of a key.
size_t header_of(std::string_view row_key) {
  if (row_key.size() <= kKeyspaceHeader) return std::string_view::npos;
  if (row_key[4] == kHashRows) return kHeader;
  return row_key[4] == kOrderedRows && is_ordered({get_big_u32(row_key.data())}) ? kKeyspaceHeader
                                                                                 : std::string_view::npos;
}

[[gnu::always_inline]] inline void append_escaped(std::string& out, std::string_view user_key) {
  for (;;) {
    const size_t zero = user_key.find('\0');
    if (zero == std::string_view::npos) break;
    out.append(user_key.substr(0, zero + 1));
    out.push_back('\xFF');
    user_key.remove_prefix(zero + 1);
  }
  write_raw(write_raw(extend(out, user_key.size() + kKeyEnd.size()), user_key), kKeyEnd);
}

// Offset just behind the terminated user key, or npos.
size_t end_of_user_key(std::string_view row_key, std::string* unescaped) {
  size_t i = header_of(row_key);
  for (;;) {
    const size_t zero = row_key.find('\0', i);
    if (zero == std::string_view::npos || zero + 1 >= row_key.size()) return std::string_view::npos;
    if (unescaped != nullptr) unescaped->append(row_key.substr(i, zero - i));
    const char next = row_key[zero + 1];
    if (next == '\x01') return zero + 2;
    if (next != '\xFF') return std::string_view::npos;
    if (unescaped != nullptr) unescaped->push_back('\0');
    i = zero + 2;
  }
}
}  // namespace

uint32_t key_hash(KeyspaceId keyspace, std::string_view user_key) {
  return hash32(is_compound(keyspace) ? tag_or_key(user_key) : user_key);
}

void append_key_prefix(std::string& out, KeyspaceId keyspace, uint16_t slot, std::string_view user_key) {
  if (const size_t most = kHeader + user_key.size() + 3; !has_spare(out, most)) make_room(out, most);
  if (is_ordered(keyspace)) {
    append_keyspace_prefix(out, keyspace);
  } else {
    const uint32_t hash = key_hash(keyspace, user_key);
    char* const at = write_fixed(write_fixed(extend(out, kHeader), std::byteswap(keyspace.value)), kHashRows);
    write_fixed(write_fixed(at, std::byteswap(slot)), std::byteswap(hash));
  }
  append_escaped(out, user_key);
}

void append_meta_key(std::string& out, KeyspaceId keyspace, uint16_t slot, std::string_view user_key) {
  append_key_prefix(out, keyspace, slot, user_key);
  put_fixed(out, RowKind::kMeta);
}

void append_element_prefix(std::string& out, KeyspaceId keyspace, uint16_t slot, std::string_view user_key,
                           uint64_t version) {
  append_key_prefix(out, keyspace, slot, user_key);
  put_fixed(out, RowKind::kElement);
  put_big_u64(out, version);
}

void append_element_key(std::string& out, KeyspaceId keyspace, uint16_t slot, std::string_view user_key,
                        uint64_t version, std::string_view element) {
  append_element_prefix(out, keyspace, slot, user_key, version);
  put_big_u32(out, hash32(element));
  put_raw(out, element);
}

void append_chunk_prefix(std::string& out, std::string_view key_prefix, uint64_t version) {
  if (const size_t most = key_prefix.size() + 13; !has_spare(out, most)) make_room(out, most);
  put_raw(out, key_prefix);
  put_fixed(out, RowKind::kChunk);
  put_big_u64(out, version);
}

void append_element_chunk_prefix(std::string& out, std::string_view key_prefix, uint64_t owner, uint64_t version) {
  append_chunk_prefix(out, key_prefix, owner);
  put_big_u64(out, version);
}

std::string version_prefix(std::string_view key_prefix, RowKind kind, uint64_t version) {
  std::string prefix;
  make_room(prefix, key_prefix.size() + 32);  // most callers append a short name
  char* const out = write_raw(extend(prefix, key_prefix.size() + 1 + sizeof version), key_prefix);
  write_fixed(write_fixed(out, kind), std::byteswap(version));
  return prefix;
}

std::string slot_bound(KeyspaceId keyspace, uint32_t slot) {
  std::string out;
  if (slot >= 16384) {
    put_big_u32(out, keyspace.value);
    out.push_back(kHashRows + 1);
    return out;
  }
  append_keyspace_prefix(out, keyspace);
  put_big_u16(out, static_cast<uint16_t>(slot));
  return out;
}

std::string key_bound(KeyspaceId keyspace, std::string_view user_key) {
  std::string out;
  append_keyspace_prefix(out, keyspace);
  append_escaped(out, user_key);
  out.resize(out.size() - 2);
  return out;
}

std::string ordered_end(KeyspaceId keyspace) {
  std::string out;
  put_big_u32(out, keyspace.value);
  out.push_back(kOrderedRows + 1);
  return out;
}

std::string tag_bound(KeyspaceId keyspace, std::string_view tag, std::string_view user_key) {
  std::string out = slot_bound(keyspace, key_slot(tag));
  put_big_u32(out, hash32(tag));
  append_escaped(out, user_key);
  out.resize(out.size() - 2);
  return out;
}

std::string tag_end(KeyspaceId keyspace, std::string_view tag) {
  std::string out = tag_bound(keyspace, tag, {});
  out.resize(out.find_last_not_of('\xFF') + 1);
  ++out.back();
  return out;
}

std::optional<std::string> key_of_bound(std::string_view bound) {
  const bool in_tag = bound.size() >= kHeader && is_compound({get_big_u32(bound.data())});
  if (!in_tag && (bound.size() < kKeyspaceHeader || bound[4] != kOrderedRows)) return std::nullopt;
  std::string key;
  for (size_t at = in_tag ? kHeader : kKeyspaceHeader; at < bound.size(); ++at) {
    const char byte = bound[at];
    if (byte == '\0' && (++at == bound.size() || bound[at] != '\xFF')) break;
    key.push_back(byte);
  }
  return key;
}

std::optional<DecodedKey> decode_row_key(std::string_view row_key) {
  DecodedKey key;
  size_t at = end_of_user_key(row_key, &key.user_key);
  if (at == std::string_view::npos || at >= row_key.size()) return std::nullopt;
  key.keyspace = {get_big_u32(row_key.data())};
  if (!is_ordered(key.keyspace)) key.slot = get_big_u16(row_key.data() + kKeyspaceHeader);
  key.kind = static_cast<RowKind>(row_key[at++]);
  if (key.kind == RowKind::kMeta || key.kind == RowKind::kMark)
    return at == row_key.size() ? std::optional(std::move(key)) : std::nullopt;
  if (row_key.size() < at + (key.kind == RowKind::kCollection ? 9 : 12)) return std::nullopt;
  key.version = get_big_u64(row_key.data() + at);
  if (key.kind == RowKind::kCollection || (key.kind == RowKind::kBlock && row_key.size() == at + 16)) {
    key.element = row_key.substr(at + 8);
  } else if (key.kind == RowKind::kElement) {
    key.element = row_key.substr(at + 12);
  } else if (key.kind == RowKind::kChunk && row_key.size() == at + 12) {
    key.number = get_big_u32(row_key.data() + at + 8);
  } else if (key.kind == RowKind::kChunk && row_key.size() == at + 20) {
    key.owner = std::exchange(key.version, get_big_u64(row_key.data() + at + 8));
    key.number = get_big_u32(row_key.data() + at + 16);
  } else {
    return std::nullopt;
  }
  return key;
}

bool user_key_of_meta_row(std::string_view row_key, std::string& user_key) {
  user_key.clear();
  const size_t at = end_of_user_key(row_key, &user_key);
  return at != std::string_view::npos && at + 1 == row_key.size() && row_key[at] == static_cast<char>(RowKind::kMeta);
}

bool is_meta_row(std::string_view row_key) {
  const size_t at = end_of_user_key(row_key, nullptr);
  return at != std::string_view::npos && at + 1 == row_key.size() && row_key[at] == static_cast<char>(RowKind::kMeta);
}

std::string_view key_prefix_of(std::string_view row_key) {
  const size_t end = end_of_user_key(row_key, nullptr);
  return end == std::string_view::npos ? std::string_view() : row_key.substr(0, end);
}

bool is_block_row(std::string_view row_key) {
  constexpr size_t kBehindKey = 17;  // kind, version and end time
  if (row_key.size() <= kBehindKey) return false;
  const size_t kind_at = row_key.size() - kBehindKey;
  return row_key[kind_at] == static_cast<char>(RowKind::kBlock) && end_of_user_key(row_key, nullptr) == kind_at;
}

std::string token_row_key(std::string_view key_prefix, std::string_view token) {
  std::string row_key(key_prefix);
  row_key.push_back(kTokenKind);
  put_big_u64(row_key, 0);
  return row_key += token;
}

bool is_token_row(std::string_view row_key) {
  const size_t kind_at = end_of_user_key(row_key, nullptr);
  return kind_at < row_key.size() && row_key[kind_at] == kTokenKind;
}

std::string_view changed_key_of(std::string_view row_key) {
  const std::string_view prefix = key_prefix_of(row_key);
  const std::string_view rest = row_key.substr(prefix.size());
  return rest.starts_with(kTokenKind) || rest.starts_with(kIndexKind) ? std::string_view() : prefix;
}

bool is_index_row(std::string_view row_key) {
  const size_t kind_at = end_of_user_key(row_key, nullptr);
  return kind_at < row_key.size() && row_key[kind_at] == kIndexKind;
}

std::string meta_row_behind(std::string_view row_key) {
  const std::string_view prefix = key_prefix_of(row_key);
  if (prefix.empty() || prefix.size() >= row_key.size()) return {};
  const auto kind = static_cast<RowKind>(row_key[prefix.size()]);
  const bool of_value = (kind >= RowKind::kMark && kind <= RowKind::kElement) || kind == RowKind::kBlock;
  if (!of_value && kind != RowKind::kIndex && row_key[prefix.size()] != kTokenKind) return {};
  std::string meta(prefix);
  meta.push_back(static_cast<char>(RowKind::kMeta));
  return meta;
}

void append_keyspace_prefix(std::string& out, KeyspaceId keyspace) {
  put_big_u32(out, keyspace.value);
  out.push_back(is_ordered(keyspace) ? kOrderedRows : kHashRows);
}

std::string in_first_database(std::string_view row_key) {
  std::string first(row_key);
  if (first.size() >= 4 && (get_big_u32(first.data()) & kDatabaseOfDefault) != 0) first.replace(0, 4, 4, '\0');
  return first;
}

}  // namespace cairn::sharding
