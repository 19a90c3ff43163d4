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
  DiskReserve(FileSystem& fs, std::string path) : fs_(fs), path_(std::move(path)) {}

  // Takes over the file of an earlier process, if there is one.
  void adopt();
  // Comes as near to that size as it can. A reserve of 0 bytes has no file. False: the file system has no space for it.
  bool resize(uint64_t bytes);
  uint64_t bytes() const { return bytes_; }

 private:
  FileSystem& fs_;
  std::string path_;
  uint64_t bytes_ = 0;
};

}  // namespace cairn::storage
