// The SSTables of a tablet as of one entry of its log.
#pragma once

#include <memory>
#include <span>
#include <string>
#include <vector>

#include "base/result.h"
#include "storage/tablet/snapshots/checkpoint.h"

namespace cairn::storage {

class FileSystem;
class PinnedRows;
struct Version;

// An immutable snapshot, created without I/O. It keeps its files on disk even if the tablet is compacted or dropped.
class TabletImage {
 public:
  TabletImage(FileSystem& fs, std::shared_ptr<const Version> version, const AppliedPosition& position,
              std::string state)
      : fs_(fs), version_(std::move(version)), position_(position), state_(std::move(state)) {}

  const AppliedPosition& position() const { return position_; }
  const std::shared_ptr<const Version>& version() const { return version_; }
  const std::string& state() const { return state_; }
  std::unique_ptr<PinnedRows> make_row_reader() const;

  struct File {
    std::string path;  // A path is never reused for other content while the process runs.
    std::string name;  // The file's name in a snapshot directory.
    uint64_t bytes = 0;
  };
  std::vector<File> sstable_files() const;
  Result<void> verify_file(size_t file) const;  // Reads a file from disk and verifies all its blocks.
  // As Checkpoint::manifest. `hashes`: the FileHash of each file.
  std::string encode_manifest(std::span<const uint64_t> hashes) const;

 private:
  FileSystem& fs_;
  const std::shared_ptr<const Version> version_;
  const AppliedPosition position_;
  const std::string state_;
};

}  // namespace cairn::storage
