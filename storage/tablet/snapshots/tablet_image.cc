#include "storage/tablet/snapshots/tablet_image.h"

#include "storage/sstable/table_scrub.h"
#include "storage/tablet/reads/pinned_rows.h"
#include "storage/tablet/store_impl.h"

namespace cairn::storage {

std::unique_ptr<PinnedRows> TabletImage::make_row_reader() const {
  return std::make_unique<PinnedRows>(ReadView{{}, version_}, EmptyStretches(), 0, std::nullopt);
}

std::vector<TabletImage::File> TabletImage::sstable_files() const {
  std::vector<File> files;
  for (const auto& [info, table] : tables_of(*version_))
    files.push_back({table->path(), table->path().substr(table->path().rfind('/') + 1), table->file_bytes()});
  return files;
}

Result<void> TabletImage::verify_file(size_t file) const {
  TableScrub scrub(fs_, tables_of(*version_).at(file).second);
  for (bool more = true; more;) {
    CAIRN_TRY(more, scrub.step());
  }
  return {};
}

std::string TabletImage::encode_manifest(std::span<const uint64_t> hashes) const {
  const Tables tables = tables_of(*version_);
  std::vector<SnapshotTable> described;
  for (const File& file : sstable_files()) {
    SnapshotTable& table = described.emplace_back();
    table.info = tables[described.size() - 1].first;
    table.file = {file.name, file.bytes, hashes[described.size() - 1]};
  }
  return encode_snapshot_manifest(described, state_);
}

}  // namespace cairn::storage
