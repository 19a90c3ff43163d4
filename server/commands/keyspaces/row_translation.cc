#include "server/commands/keyspaces/row_translation.h"

#include "server/commands/rows/row_class.h"
#include "sharding/key_encoding.h"

namespace cairn::server {

std::string position_in_keyspace(std::string_view position, KeyspaceId keyspace) {
  if (position.size() < sizeof(uint32_t)) return std::string(position);
  std::string translated;
  put_big_u32(translated, keyspace.value);
  return translated.append(position.substr(sizeof(uint32_t)));
}

RowTranslation::RowTranslation(std::string_view row_key, KeyspaceId target) {
  const std::string prefix(sharding::key_prefix_of(row_key));
  std::string key;
  if (prefix.empty() || !sharding::user_key_of_meta_row(prefix + static_cast<char>(sharding::RowKind::kMeta), key))
    return;
  source_ = prefix;
  target_ = prefix_of_key(target, key);
}

std::string RowTranslation::translate(std::string_view row_key, std::string_view from, std::string_view to) {
  if (row_key.empty()) return {};
  if (row_key.starts_with(from)) return std::string(to).append(row_key.substr(from.size()));
  return row_key < from ? std::string(to) : std::string(to) + '\xff';
}

}  // namespace cairn::server
