// Reads the ranges of a backup, and verifies it.
#pragma once

#include "server/backup/manifest.h"
#include "server/cluster/state/directory.h"
#include "server/transfer/row_source.h"

namespace cairn::server::backup {

using Progress = std::function<void(uint64_t done, uint64_t total)>;  // Both numbers are bytes.

// Reads the keys of a backup, range by range. It downloads the files of one range at a time into the directory
// `scratch`, which it owns and removes at its end.
class BackupReader {
 public:
  using GetChunk = std::function<Result<std::string>(const std::string& name)>;
  BackupReader(const Manifest& manifest, std::string scratch, GetChunk get_chunk, GoOn go_on);
  ~BackupReader();
  BackupReader(const BackupReader&) = delete;
  BackupReader& operator=(const BackupReader&) = delete;

  // Returns the cluster's metadata (the system range) as the backup has saved it.
  Result<Directory> load_cluster_metadata();
  // Gives the keys of one range that have not expired at `now_ms` to the sink, and returns their count and digest. It
  // makes all the checks of a restore: count and digest must match the manifest, and each part of a value must fit into
  // a command.
  Result<Census> read_range_into_sink(const CutPart& part, uint64_t now_ms, const Directory& directory,
                                      transfer::Sink& sink);
  // Reads one range in the same way, and drops its keys.
  Result<Census> verify_range_keys(const CutPart& part, uint64_t now_ms, const Directory& directory);

 private:
  struct Files;
  Result<void> download_range(RangeId range);
  Result<void> check_counts_against_manifest(const CutPart& part, const Census& read);

  const Manifest& manifest_;
  const GetChunk get_chunk_;
  const GoOn go_on_;
  const std::unique_ptr<Files> files_;
};

// Reads every chunk of a backup. With `scratch` it also reads every key as a restore does. Returns a sentence for the
// operator.
Result<std::string> verify_backup(const Store& store, const Manifest& manifest,
                                  const std::optional<std::string>& scratch, const Progress& progress);

}  // namespace cairn::server::backup
