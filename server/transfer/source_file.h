// A file that is read several times, gzipped or not, or the append-only files of a manifest. They stay open, so a newer
// dump may take their names meanwhile.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "server/transfer/piece.h"

struct gzFile_s;

namespace cairn::server::transfer {

class SourceFile {
 public:
  // `path` is an RDB file, an append-only file, an AOF manifest, or the directory of a manifest.
  static Result<SourceFile> open(const std::string& path);

  // Reads all files from their start. `progress` gets the fraction that has been read.
  Result<void> read_all_into_sink(size_t piece_bytes, Sink& sink, const std::function<void(double)>& progress);

 private:
  struct Part {
    std::string path;
    uint64_t size = 0;
    std::shared_ptr<gzFile_s> file;
  };
  static Result<Part> open_plain_or_gzip_file(const std::string& path);
  Result<void> open_files_in_manifest(const Part& manifest);

  std::vector<Part> parts_;
  bool listed_ = false;  // Whether a manifest has listed the parts.
};

}  // namespace cairn::server::transfer
