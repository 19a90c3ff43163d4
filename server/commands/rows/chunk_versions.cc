#include "server/commands/rows/chunk_versions.h"

#include "base/codec.h"
#include "base/plant.h"
#include "sharding/key_encoding.h"
#include "storage/rows/row_page.h"

namespace cairn::server {

// The last chunk row of a Redis hash has the highest version.
bool skip_chunk_versions(RowView& rows, std::string_view source, uint64_t owner, std::string_view target) {
  if (CAIRN_PLANTED("moved-rows-keep-versions")) return true;
  storage::RowPage page{.prefix = sharding::version_prefix(source, sharding::RowKind::kChunk, owner),
                        .start_after = {},
                        .reverse = true,
                        .rows_max = 1,
                        .value_bytes_max = 0};
  // A range without marks never counts up to the versions of a range with marks, and must not jump there.
  if (!rows.has_marks(target)) put_big_u64(page.start_after = page.prefix, kMarkedVersions);
  bool found = false;
  const auto skip = [&](std::string_view row_key, std::string_view /*value*/) {
    const std::string_view version = row_key.substr(page.prefix.size());
    found = version.size() >= sizeof(uint64_t);
    if (found) rows.skip_versions(target, get_big_u64(version.data()));
    return !found;
  };
  for (RowView::PageEnd end; !found && !end.complete; page.start_after = end.reached) {
    if (rows.page(page, skip, end) == RowState::kNeedsRows) return false;
  }
  return true;
}

}  // namespace cairn::server
