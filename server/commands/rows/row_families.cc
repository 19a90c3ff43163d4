#include "server/commands/rows/row_families.h"

#include "base/codec.h"
#include "base/key_place.h"
#include "sharding/key_encoding.h"

namespace cairn::server {
namespace {
using storage::Family;

bool lies_under_retention(std::string_view row_key) {
  return row_key.size() >= sizeof(uint32_t) && has_retention({get_big_u32(row_key.data())});
}

bool is_mortal_block(std::string_view row_key) {
  return lies_under_retention(row_key) && sharding::is_block_row(row_key);
}

Family family_under(std::string_view prefix) {
  if (prefix.size() < sizeof(uint32_t)) return Family::kBoth;
  if (!lies_under_retention(prefix)) return Family::kPlain;
  const size_t kind_at = sharding::key_prefix_of(prefix).size();
  if (kind_at == 0 || kind_at == prefix.size()) return Family::kBoth;
  return prefix[kind_at] == static_cast<char>(sharding::RowKind::kBlock) ? Family::kBlocks : Family::kPlain;
}
}  // namespace

storage::RowFamilies row_families() { return {&is_mortal_block, &family_under}; }

}  // namespace cairn::server
