#include "storage/tablet/snapshots/saved_image.h"

#include "storage/io/table_cache.h"
#include "storage/tablet/store_impl.h"

namespace cairn::storage {

Result<std::shared_ptr<const TabletImage>> open_saved_image(FileSystem& fs, const std::string& dir,
                                                            std::string_view manifest, const RowFamilies& families) {
  std::string state;
  CAIRN_TRY(std::vector<SnapshotTable> described, decode_snapshot_manifest(manifest, &state));
  constexpr size_t kOpenFilesMax = 16;
  const auto open_files = std::make_shared<TableCache>();
  open_files->set_files_max(kOpenFilesMax);
  Tables tables;
  for (auto& [file, info] : described) {
    info.id = tables.size() + 1;
    CAIRN_TRY(auto table, open_table(fs, join_path(dir, file.name), info, open_files));
    info.trimmed = info.smallest > table->info().smallest;
    tables.emplace_back(std::move(info), std::move(table));
  }
  return std::make_shared<const TabletImage>(fs, make_version(std::move(tables), families), AppliedPosition(), state);
}

}  // namespace cairn::storage
