// The folders of one shard in the data directory.
#pragma once

#include <string>

#include "storage/io/file_system.h"

namespace cairn::server {

struct ShardPaths {
  // A shard deletes the files in its folders that it does not know, so shards share no folder.
  ShardPaths(const std::string& data_dir, size_t number)
      : log(storage::join_path(data_dir, "log/" + std::to_string(number))),
        manifest(storage::join_path(data_dir, "shard-" + std::to_string(number))),
        sstables(storage::join_path(number == 0 ? data_dir : manifest, "sst")),
        snapshots(storage::join_path(number == 0 ? data_dir : manifest, "snap")) {}

  std::string log, manifest, sstables, snapshots;
};

}  // namespace cairn::server
