// A file that is read several times, gzipped or not. It stays open, so a newer dump may take its name meanwhile.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "server/transfer/piece.h"

struct gzFile_s;

namespace cairn::server::transfer {

class SourceFile {
 public:
  static Result<SourceFile> open(const std::string& path);

  // From its start. `progress` gets the share of the file that has been read.
  Result<void> read(size_t piece_bytes, Sink& sink, const std::function<void(double)>& progress);

 private:
  std::string path_;
  uint64_t size_ = 0;
  std::shared_ptr<gzFile_s> file_;
};

}  // namespace cairn::server::transfer
