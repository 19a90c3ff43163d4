// Cuts the files of tablets into chunks, and sends those that a store lacks.
#pragma once

#include "server/backup/saved_range.h"

namespace cairn::storage {
class FileSystem;
class TabletImage;
}  // namespace cairn::storage

namespace cairn::server::backup {

// Makes backups incremental. It reads a table file once to learn the names of its chunks, and remembers them for as
// long as the file exists. The error kUnavailable means that this node's copy of the range cannot be read.
// Thread safety: one thread at a time.
class BackupUploader {
 public:
  BackupUploader();
  ~BackupUploader();
  void forget_deleted_files();

  // for_each_missing_chunk() calls `on_missing_chunk` for each chunk of the image that is not in `present`, with a
  // function that reads the chunk. It adds the chunk to `present`. If the call fails with kObjectLocked, it is repeated
  // with another name.
  using Lacking = std::function<Result<void>(const std::string& name, uint64_t bytes,
                                             const std::function<Result<std::string>()>& read)>;
  Result<SavedRange> for_each_missing_chunk(const Store& store, RangeId range, const storage::TabletImage& image,
                                            DetailedListing& present, const std::set<std::string>& pending_deletion,
                                            const Lacking& on_missing_chunk);

  // Returns the census (key count and digest) of a range. It calls `compute` only if the range's files or descriptor
  // have changed since its last census.
  Result<SavedCensus> get_or_compute_census(RangeId range, const std::string& descriptor,
                                            const storage::TabletImage& image,
                                            const std::function<Result<SavedCensus>()>& compute);

 private:
  struct Counted {
    std::vector<std::string> paths;
    std::string shape;  // The tablet's manifest and the range's descriptor, which say what is visible in the files.
    SavedCensus census;
  };
  struct Known {
    SavedFile file;
    uint64_t hash = 0;
    std::vector<uint64_t> chunk_hashes = {};
  };
  Result<Known> verify_file_and_hash_chunks(const Store& store, const storage::TabletImage& image, size_t number,
                                            const std::string& path, SavedFile file) const;
  Result<std::string> read_chunk(const std::string& path, const SavedFile& file, size_t chunk) const;

  const std::unique_ptr<storage::FileSystem> fs_;
  std::map<std::pair<std::string, std::string>, Known> known_;  // The key is the path of a file, and the id of a store.
  std::map<RangeId, Counted> counted_;
};

}  // namespace cairn::server::backup
