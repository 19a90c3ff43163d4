// The file that keeps space back on the disk. Nobody reads it. DiskAccount says how large it is.
#pragma once

#include <cstdint>
#include <string>
#include <utility>

#include "storage/io/file_system.h"

namespace cairn::storage {

// Thread safety: none. `fs` outlives this.
class DiskReserve {
 public:
  // btrfs frees the blocks of one allocation only when no part of them is in use. So the file grows in small pieces.
  // Otherwise a smaller reserve would free nothing, and the lost space would add up until writes never resume.
  static constexpr uint64_t kPieceBytes = 256U << 10;

  DiskReserve(FileSystem& fs, std::string path) : fs_(fs), path_(std::move(path)) {}

  // Takes over the file of an earlier process, if there is one.
  void adopt();
  // Comes as near to that size as it can. A reserve of 0 bytes has no file. False: the file system has no space for it.
  // Larger pieces are faster, and suit only growth that the caller takes back as a whole.
  bool resize(uint64_t bytes, uint64_t piece_bytes = kPieceBytes);
  uint64_t bytes() const { return bytes_; }

 private:
  FileSystem& fs_;
  std::string path_;
  uint64_t bytes_ = 0;
};

}  // namespace cairn::storage
