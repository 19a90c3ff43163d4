#include "server/commands/rows/row_families.h"

#include "base/codec.h"
#include "base/key_place.h"
#include "sharding/key_encoding.h"

namespace cairn::server {
namespace {
using storage::Family;

bool is_in_keyspace_with_retention(std::string_view row_key) {
  return row_key.size() >= sizeof(uint32_t) && has_retention({get_big_u32(row_key.data())});
}

bool is_block_under_retention(std::string_view row_key) {
  return is_in_keyspace_with_retention(row_key) && sharding::is_block_row(row_key);
}

Family row_family_of_prefix(std::string_view prefix) {
  if (prefix.size() < sizeof(uint32_t)) return Family::kBoth;
  if (!is_in_keyspace_with_retention(prefix)) return Family::kPlain;
  const size_t kind_at = sharding::key_prefix_of(prefix).size();
  if (kind_at == 0 || kind_at == prefix.size()) return Family::kBoth;
  return prefix[kind_at] == static_cast<char>(sharding::RowKind::kBlock) ? Family::kBlocks : Family::kPlain;
}

// The rows of one kind and one version of a value form a group. This is part of the format of SSTables.
std::string_view row_group_prefix(std::string_view row_key) {
  using sharding::RowKind;
  const size_t kind_at = sharding::key_prefix_of(row_key).size(), end = kind_at + 1 + sizeof(uint64_t);
  if (kind_at == 0 || row_key.size() < end) return {};
  const auto kind = static_cast<RowKind>(row_key[kind_at]);
  const bool has_version =
      kind == RowKind::kChunk || kind == RowKind::kCollection || kind == RowKind::kElement || kind == RowKind::kBlock;
  return has_version ? row_key.substr(0, end) : std::string_view();
}
}  // namespace

storage::RowFamilies row_family_classifiers() {
  return {&is_block_under_retention, &row_family_of_prefix, &row_group_prefix};
}

}  // namespace cairn::server
