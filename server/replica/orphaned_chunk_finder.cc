#include "server/replica/orphaned_chunk_finder.h"

#include <algorithm>

#include "server/replica/evaluation/long_strings.h"
#include "sharding/key_encoding.h"

namespace cairn::server {
namespace {
constexpr uint64_t kScanPageRows = 8192, kScanPageBytes = 2U << 20U;
constexpr uint64_t kScanValueBytes = 64;  // This is enough for the versions in any meta row or element row.
constexpr std::string_view kFirstChunkNumber("\0\0\0\0", 4), kAfterAllChunkNumbers = "\xff\xff\xff\xff";

// Lets the scan skip irrelevant rows. The first chunk of a value is enough to identify it, and hashes are the only
// collections whose elements can refer to chunks.
std::string skip_rows_without_references(std::string_view row_key) {
  const std::string_view key_prefix = sharding::key_prefix_of(row_key);
  if (key_prefix.empty() || key_prefix.size() == row_key.size()) return {};
  const auto kind = static_cast<sharding::RowKind>(row_key[key_prefix.size()]);
  if (kind == sharding::RowKind::kChunk && !row_key.ends_with(kFirstChunkNumber) &&
      !row_key.ends_with(kAfterAllChunkNumbers))
    return std::string(row_key.substr(0, row_key.size() - kFirstChunkNumber.size())).append(kAfterAllChunkNumbers);
  if (kind == sharding::RowKind::kCollection)
    return std::string(key_prefix) + static_cast<char>(sharding::RowKind::kElement);
  return {};
}
}  // namespace

storage::RowPage OrphanedChunkFinder::make_page_request(std::string start_after, std::string end) {
  return {.prefix = {},
          .start_after = std::move(start_after),
          .rows_max = kScanPageRows,
          .bytes_max = kScanPageBytes,
          .value_bytes_max = kScanValueBytes,
          .skip = &skip_rows_without_references,
          .bound = std::move(end),
          .written_from_ms = storage::kNoBlocks};
}

void OrphanedChunkFinder::track_chunks_and_references(std::string_view row_key, std::string_view value) {
  const std::string_view key_prefix = sharding::key_prefix_of(row_key);
  if (key_prefix.empty() || key_prefix.size() == row_key.size()) return;
  if (key_prefix != key_prefix_) {
    collect_orphans_of_key(nullptr);
    key_prefix_ = key_prefix;
  }
  const auto kind = static_cast<sharding::RowKind>(row_key[key_prefix.size()]);
  if (kind != sharding::RowKind::kChunk && unreferenced_.empty()) return;
  if (kind == sharding::RowKind::kChunk) {
    const auto chunk = sharding::decode_row_key(row_key);
    if (chunk && std::max(chunk->owner, chunk->version) <= last_version_)
      unreferenced_.emplace(chunk->owner, chunk->version);
  } else if (kind == sharding::RowKind::kElement) {
    const auto element = sharding::decode_row_key(row_key);
    ElementValue field;
    if (!element) return unreferenced_.clear();
    if (!decode_element(Encoding::kExplodedHash, value, field))
      std::erase_if(unreferenced_, [&](const auto& chunks) { return chunks.first == element->version; });
    if (field.chunked) unreferenced_.erase({element->version, field.version});
  } else if (kind == sharding::RowKind::kMeta) {
    MetaRow meta;
    decode_meta_row(value, meta) ? collect_orphans_of_key(&meta) : unreferenced_.clear();
  }
}

// `meta` is null if the key does not exist.
void OrphanedChunkFinder::collect_orphans_of_key(const MetaRow* meta) {
  for (const auto& [owner, version] : std::exchange(unreferenced_, {})) {
    const bool is_value_of_key = meta != nullptr && owner == 0 && version == meta->version;
    if (!is_value_of_key) prefixes_.push_back(LongString{key_prefix_, owner, {}, version}.rows_prefix());
  }
}

}  // namespace cairn::server
