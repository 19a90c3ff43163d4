#include "server/commands/rows/row_class.h"

#include "base/codec.h"
#include "server/commands/rows/row_format.h"
#include "server/commands/rows/string_layout.h"
#include "sharding/key_encoding.h"
#include "sharding/slot.h"
#include "sharding/token_keys.h"

namespace cairn::server {
namespace {
constexpr size_t kKindAndVersionBytes = 1 + sizeof(uint64_t);
}  // namespace

std::string meta_key_of(KeyspaceId keyspace, std::string_view key) {
  std::string row_key;
  sharding::append_meta_key(row_key, keyspace, sharding::key_slot(key), key);
  return row_key;
}

std::string prefix_of_key(KeyspaceId keyspace, std::string_view key) {
  std::string prefix;
  sharding::append_key_prefix(prefix, keyspace, sharding::key_slot(key), key);
  return prefix;
}

storage::RowClass classify_row_for_key_stats(std::string_view row_key, std::string_view value) {
  constexpr char kMeta = static_cast<char>(sharding::RowKind::kMeta);
  constexpr size_t kDatabasePrefix = 5;
  if (row_key.size() == kDatabasePrefix && value.empty() && row_key.back() == '\x01')
    return {.counted = true};                                 // FLUSHDB
  if (row_key.empty() || row_key.back() != kMeta) return {};  // most rows of large collections
  if (sharding::key_prefix_of(row_key).size() + 1 != row_key.size()) return {};
  storage::RowClass row;
  row.counted = true;
  const bool plain = value.size() >= 2 && value[1] == 0 && value[0] <= static_cast<char>(Encoding::kInlineHash);
  if (plain) return row;  // most rows: they do not expire, and have no chunks
  MetaRow meta;
  if (value.size() < 10 || !decode_meta_row(value, meta)) return row;
  if (meta.versioned) return {.counted = true, .deleted = meta.expire_ms == kDeletedAtMs};
  row.expiry_ms = meta.due_ms();
  if (meta.first_due.ms != 0 && (row.expiry_ms == 0 || meta.first_due.ms < row.expiry_ms))
    row.expiry_ms = meta.first_due.ms;
  row.partly_expiring = meta.first_due.ms != 0;
  if (meta.encoding == Encoding::kChunkedString)
    row.more_bytes = StringLayout::decode(meta.payload).value_or(StringLayout()).stored_bytes_max();
  return row;
}

bool is_counted_in_size_limit(std::string_view row_key) {
  const std::string_view key = sharding::changed_key_of(row_key), rest = row_key.substr(key.size());
  const bool is_chunk_of_string =
      rest.size() == kKindAndVersionBytes + sizeof(uint32_t) && rest[0] == static_cast<char>(sharding::RowKind::kChunk);
  return !key.empty() && !(is_chunk_of_string && is_overlay_row(get_big_u32(&rest[kKindAndVersionBytes])));
}

// The row does not tell the type of its key. Sets use one of these parts too, but never write it alone.
std::string_view modified_key_of(std::string_view row_key) {
  const std::string_view key = sharding::changed_key_of(row_key), rest = row_key.substr(key.size());
  const bool is_of_group = rest.size() > kKindAndVersionBytes &&
                           rest[0] == static_cast<char>(sharding::RowKind::kCollection) &&
                           kConsumerGroupParts.contains(rest[kKindAndVersionBytes]);
  return is_of_group ? std::string_view() : key;
}

}  // namespace cairn::server
