#include "server/commands/key_move/moved_rows.h"

#include <algorithm>

#include "server/commands/databases.h"
#include "server/commands/series/series_format.h"
#include "sharding/key_encoding.h"
#include "sharding/range_descriptor.h"
#include "sharding/slot.h"
#include "sharding/token_keys.h"

namespace cairn::server {
namespace {
constexpr size_t kRowsIdBytes = sizeof(uint32_t);
constexpr size_t kOrderedKeyAt = kRowsIdBytes + 1, kHashedKeyAt = kOrderedKeyAt + 2 + 4;

size_t user_key_offset(std::string_view row_key) {
  return is_ordered({get_big_u32(row_key.data())}) ? kOrderedKeyAt : kHashedKeyAt;
}

// A feed's rows have the kind of tokens with a version, and the offset row of an import is a token without a name.
bool is_client_token(std::string_view row_key, std::string_view key_prefix) {
  const std::string tokens = sharding::token_row_key(key_prefix, {});
  return row_key.size() > tokens.size() && row_key.starts_with(tokens);
}

std::string row_of_kind(std::string_view key_prefix, sharding::RowKind kind) {
  return std::string(key_prefix) + static_cast<char>(kind);
}

// Only a range of the first release has no mark rows. Every new range relies on them, so they are added here.
void add_mark_row(const storage::Op& meta, const std::function<void(const storage::Op&)>& take) {
  const std::string mark = row_of_kind(sharding::key_prefix_of(meta.key), sharding::RowKind::kMark);
  MetaRow row;
  const bool has_more_rows =
      meta.kind == storage::OpKind::kPut && decode_meta_row(meta.value, row) && row.has_more_rows();
  take({has_more_rows ? storage::OpKind::kPut : storage::OpKind::kDelete, mark, {}});
}
}  // namespace

MovedRowFilter::MovedRowFilter(std::span<const std::string> key_prefixes) {
  for (const std::string& prefix : key_prefixes)
    escaped_prefixes_.push_back(sharding::key_bound({kOrderedKeyspace}, prefix).substr(kOrderedKeyAt));
}

bool MovedRowFilter::matches(std::string_view row_key) const {
  const std::string_view key_prefix = sharding::key_prefix_of(row_key);
  if (key_prefix.empty()) return false;
  const std::string_view key = key_prefix.substr(user_key_offset(row_key));
  if (std::ranges::none_of(escaped_prefixes_, [&](const std::string& prefix) { return key.starts_with(prefix); }))
    return false;
  return !sharding::changed_key_of(row_key).empty() || is_client_token(row_key, key_prefix);
}

void translate_operations(std::string_view operations, KeyspaceId rows_id, uint64_t version_counter, KeyspaceId target,
                          const TakeMovedOperation& take) {
  const bool lacks_marks = version_counter != 0 && version_counter < kMarkedVersions;
  std::string_view old_prefix;
  std::string key, row_key;
  size_t new_prefix_bytes = 0;
  uint16_t slot = 0;
  storage::BatchReader reader(operations);
  for (storage::Op op{}; reader.next(op);) {
    const std::string_view prefix = sharding::key_prefix_of(op.key);
    if (prefix.empty() || get_big_u32(prefix.data()) != rows_id.value) continue;
    if (std::exchange(old_prefix, prefix) != prefix) {
      (void)sharding::user_key_of_meta_row(row_of_kind(prefix, sharding::RowKind::kMeta), key);
      slot = sharding::key_slot(key);
      row_key.clear();
      sharding::append_key_prefix(row_key, target, slot, key);
      new_prefix_bytes = row_key.size();
    }
    row_key.resize(new_prefix_bytes);
    row_key.append(op.key.substr(prefix.size()));
    const storage::Op moved{op.kind, row_key, op.value};
    take(moved, key, slot);
    if (lacks_marks && op.kind != storage::OpKind::kPrefixDelete && sharding::is_meta_row(row_key))
      add_mark_row(moved, [&](const storage::Op& mark) { take(mark, key, slot); });
  }
}

// No other type has a collection row whose name is only the letter of the settings.
SeriesRow series_row_named_by(std::string_view row_key) {
  const std::string_view name = row_key.substr(sharding::key_prefix_of(row_key).size());
  if (name.empty()) return SeriesRow::kNone;
  const auto kind = static_cast<sharding::RowKind>(name.front());
  if (kind == sharding::RowKind::kMeta) return SeriesRow::kMeta;
  if (kind == sharding::RowKind::kBlock) return SeriesRow::kBlock;
  const bool has_one_letter = kind == sharding::RowKind::kCollection && name.size() == 1 + sizeof(uint64_t) + 1;
  return has_one_letter && name.back() == series::kSettingsRow ? SeriesRow::kSettings : SeriesRow::kNone;
}

KeyspaceId rows_id_of_first_database(std::string_view databases_row) { return {Decoder(databases_row).u32()}; }

bool replaces_first_database(std::string_view operations, KeyspaceId rows_id) {
  storage::BatchReader reader(operations);
  for (storage::Op op{}; reader.next(op);) {
    if (op.key == kDatabasesRow && rows_id_of_first_database(op.value) != rows_id) return true;
  }
  return false;
}

uint64_t percent_of_range_before(std::string_view row_key, const sharding::RangeDescriptor& range) {
  const std::optional<sharding::DecodedKey> key = sharding::decode_row_key(row_key);
  if (!key || is_ordered(range.keyspace_id) || key->slot < range.first_slot || key->slot > range.last_slot) return 0;
  return uint64_t{100} * (key->slot - range.first_slot) / (range.last_slot - range.first_slot + 1);
}

std::string operations_deleting(std::string_view rows) {
  storage::WriteBatch deletions;
  std::string_view last_prefix;
  storage::BatchReader reader(rows);
  for (storage::Op op{}; reader.next(op);) {
    const std::string_view prefix = sharding::key_prefix_of(op.key);
    if (std::exchange(last_prefix, prefix) != prefix) deletions.remove(row_of_kind(prefix, sharding::RowKind::kMeta));
    if (!sharding::is_meta_row(op.key)) deletions.remove(op.key);
  }
  return deletions.take();
}

}  // namespace cairn::server
