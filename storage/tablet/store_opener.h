// Recovers a tablet store from its directories when the process starts. Internal to storage/.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/result.h"
#include "base/types.h"

namespace cairn::storage {

class FilterKeeper;
class StoreImpl;
class TabletImpl;
struct ManifestState;

// Opening has two steps. open() builds the tablets that the manifest lists, and deletes no SSTable. The store's owner
// can then check the result against its log, before start_cleanup() deletes the files that a crash has left behind.
//
// Invariant: orphaned files are listed before any tablet exists, so none is the output of a running compaction.
// Thread safety: the event loop only. The store owns this object.
class StoreOpener {
 public:
  // `tablets` and `filters` belong to `store`.
  StoreOpener(StoreImpl& store, std::map<RangeId, std::shared_ptr<TabletImpl>>& tablets, FilterKeeper& filters)
      : store_(store), tablets_(tablets), filters_(filters) {}

  Result<void> open(const std::string& manifest_dir, const std::string& sst_dir, const std::string& snap_dir);
  // Returns the paths of this shard's SSTables that the manifest did not list when the store was opened.
  const std::vector<std::string>& orphaned_files() const { return orphaned_files_; }
  // Deletes the orphaned files in the background, and starts the compactions that the tablets need.
  void start_cleanup();

 private:
  Result<void> create_dirs_and_file_deleter(const std::string& sst_dir, const std::string& snap_dir);
  Result<void> open_manifest(const std::string& manifest_dir);
  // Finds the orphaned files, and the highest file number in use.
  Result<void> find_orphans_and_last_number(const ManifestState& state);
  Result<void> open_tablets(const std::string& manifest_dir, const ManifestState& state);

  StoreImpl& store_;
  std::map<RangeId, std::shared_ptr<TabletImpl>>& tablets_;
  FilterKeeper& filters_;
  uint64_t shard_ = 0;
  std::vector<std::string> orphaned_files_;
};

}  // namespace cairn::storage
