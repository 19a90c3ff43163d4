// The files of one replica at the snapshot of a backup, as chunks in a store.
#pragma once

#include "base/types.h"
#include "server/backup/store.h"
#include "server/cluster/backups/census.h"

namespace cairn::server::backup {

struct SavedFile {
  std::string name;
  uint64_t bytes = 0;
  std::vector<std::string> chunks = {};  // The names of the file's chunks. All but the last have kChunkBytes.

  uint64_t chunk_bytes(size_t chunk) const { return std::min<uint64_t>(kChunkBytes, bytes - chunk * kChunkBytes); }
};

struct SavedCensus {
  uint64_t at_ms = 0;  // Keys that had expired by this time are not counted.
  Census census;
};

struct SavedRange {
  RangeId range;
  std::string tablet;  // The manifest of the tablet, as TabletImage::encode_manifest() encodes it.
  std::vector<SavedFile> files;
  // The count and digest of the range's keys. The system range has none, nor has a backup of an earlier version.
  std::optional<SavedCensus> counted = {};

  uint64_t bytes() const {
    uint64_t sum = 0;
    for (const SavedFile& file : files) sum += file.bytes;
    return sum;
  }
  std::vector<std::string> chunk_names() const {
    std::vector<std::string> names;
    for (const SavedFile& file : files) names.insert(names.end(), file.chunks.begin(), file.chunks.end());
    return names;
  }
};

}  // namespace cairn::server::backup
