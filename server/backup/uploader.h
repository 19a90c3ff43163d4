// Cuts the files of tablets into chunks, and sends those that a store lacks.
#pragma once

#include "server/backup/saved_range.h"

namespace cairn::storage {
class FileSystem;
class TabletImage;
}  // namespace cairn::storage

namespace cairn::server::backup {

// It reads a file once to learn its chunks, and remembers them for as long as the file lives. kUnavailable: this copy
// of the range cannot be read. Thread safety: one thread at a time.
class Uploader {
 public:
  Uploader();
  ~Uploader();
  void forget_deleted_files();

  // `lacking` gets each chunk that `present` has not, with a way to read it; then `present` has it.
  using Lacking = std::function<Result<void>(const std::string& name, uint64_t bytes,
                                             const std::function<Result<std::string>()>& read)>;
  Result<SavedRange> go_through(const Store& store, RangeId range, const storage::TabletImage& image, Listing& present,
                                const std::set<std::string>& condemned, const Lacking& lacking);

  // Calls `take`, unless the range has the same files and the same encoded descriptor as at its last census.
  Result<SavedCensus> census_of(RangeId range, const std::string& descriptor, const storage::TabletImage& image,
                                const std::function<Result<SavedCensus>()>& take);

 private:
  struct Counted {
    std::vector<std::string> paths;
    std::string shape;  // the range's descriptor and the tablet's manifest, which say what of the files is visible
    SavedCensus census;
  };
  struct Known {
    SavedFile file;
    uint64_t hash = 0;
    std::vector<uint64_t> chunk_hashes = {};
  };
  Result<Known> learn(const Store& store, const storage::TabletImage& image, size_t number, const std::string& path,
                      SavedFile file) const;
  Result<std::string> read_chunk(const std::string& path, const SavedFile& file, size_t chunk) const;

  const std::unique_ptr<storage::FileSystem> fs_;
  std::map<std::pair<std::string, std::string>, Known> known_;  // by path, and the id of the store
  std::map<RangeId, Counted> counted_;
};

}  // namespace cairn::server::backup
