#include "server/commands/key_size.h"

#include <algorithm>

#include "base/codec.h"
#include "server/commands/rows/row_groups.h"
#include "sharding/key_encoding.h"
#include "storage/rows/row_page.h"

namespace cairn::server {
namespace {
constexpr size_t kElementChunkKeyBytes = 21;  // Kind, owner, version and number follow the key.

// Adds the sealed blocks of a series. The later ones are taken to be like the first ones. Returns false if rows must be
// fetched first.
bool add_estimated_series_block_bytes(RowView& rows, const KeyAccess& key, const SizeEstimate& options, size_t& bytes) {
  storage::RowPage page;
  page.prefix = sharding::version_prefix(key.key_prefix(), sharding::RowKind::kBlock, key.meta().version);
  page.rows_max = options.rows_looked_at;
  size_t seen_bytes = 0;
  uint64_t first_ms = UINT64_MAX, last_ms = 0;
  const auto look = [&](std::string_view row_key, std::string_view row) {
    last_ms = get_big_u64(&row_key[page.prefix.size()]);
    first_ms = std::min(first_ms, last_ms);
    seen_bytes += row_key.size() + row.size() + options.row_overhead;
    return true;
  };
  RowView::PageEnd end;
  if (rows.page(page, look, end) == RowState::kNeedsRows) return false;
  double share = 1;
  if (const uint64_t seen_ms = last_ms - first_ms; !end.complete && last_ms > first_ms) {
    page.reverse = true;
    page.start_after = page.prefix + '\xff';
    page.rows_max = 1;
    if (rows.page(page, look, end) == RowState::kNeedsRows) return false;
    constexpr double kShareMin = 1e-4;  // one block far ahead says nothing about their number
    share = std::max(static_cast<double>(seen_ms) / static_cast<double>(last_ms - first_ms), kShareMin);
  }
  bytes += static_cast<size_t>(static_cast<double>(seen_bytes) / share);
  return true;
}

}  // namespace

std::optional<size_t> estimate_size(RowView& rows, KeyAccess& key, const SizeEstimate& options) {
  size_t bytes = key.meta_key().size() + key.meta_bytes() + options.row_overhead;
  if (key.chunked()) {
    const StringLayout layout = key.layout();
    const uint64_t counted_patches =
        layout.has_overlays ? std::min<uint64_t>(layout.patches, pieces_for(layout.length, layout.patch_bytes) -
                                                                     layout.patches_of_base())
                            : layout.patches;
    bytes += layout.counted_bytes() +
             (layout.chunks() + counted_patches) * (key.rows_prefix().size() + 4 + options.row_overhead);
  } else if (key.meta().has_more_rows()) {
    // The rows are sorted by a hash, so the first ones are a representative sample.
    storage::RowPage page;
    page.prefix = key.rows_prefix();
    page.rows_max = options.rows_looked_at;
    size_t seen = 0, rows_bytes = 0;
    const bool has_members = key.meta().type() == ValueType::kSortedSet || key.meta().type() == ValueType::kSet;
    const auto count_row = [&](std::string_view /*name*/, std::string_view /*value*/) { return ++seen > 0; };
    const auto look = [&](std::string_view element, std::string_view row) {
      if (!has_members || !is_row_group(element.substr(page.prefix.size())) || !visit_row_group(row, count_row)) ++seen;
      rows_bytes += element.size() + row.size() + options.row_overhead;
      ElementValue value;
      if (!key.exploded() || !decode_element(key.meta().encoding, row, value) || !value.chunked) return true;
      const size_t chunks = (value.length + value.chunk_bytes - 1) / value.chunk_bytes;
      rows_bytes += value.length + chunks * (key.key_prefix().size() + kElementChunkKeyBytes + options.row_overhead);
      return true;
    };
    RowView::PageEnd end;
    if (rows.page(page, look, end) == RowState::kNeedsRows) return std::nullopt;
    const uint64_t all_rows = key.meta().count * (has_members ? 2 : 1);
    bytes += end.complete || seen == 0 ? rows_bytes : std::max(rows_bytes, rows_bytes / seen * all_rows);
  }
  if (key.meta().encoding == Encoding::kSeries && !add_estimated_series_block_bytes(rows, key, options, bytes))
    return std::nullopt;
  return bytes;
}

}  // namespace cairn::server
