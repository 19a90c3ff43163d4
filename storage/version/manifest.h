// The log of edits of one shard's SSTables: DATA/shard-N/MANIFEST-n, named by CURRENT.
#pragma once

#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "storage/io/file_system.h"
#include "storage/version/edit.h"

namespace cairn::storage {

// Ends the names of manifests that could not be read. Whoever removes them may remove SSTables too that no tablet has.
inline constexpr std::string_view kDamagedManifest = ".damaged";

// Thread safety: commit() from any thread, one at a time under a mutex; the call order is the order on disk.
class Manifest {
 public:
  // Reads what CURRENT names, or starts afresh, and writes it anew into the next file: a torn tail is never
  // appended to. A damaged one is kept under another name, and no tablet is known any more.
  static Result<std::unique_ptr<Manifest>> open(FileSystem& fs, const std::string& dir);

  // Durable when it returns. False: the edit came too late (see ManifestState::apply), or creates a tablet for a range
  // that has one which it does not drop; it was not written then.
  // kNoSpace: nothing was written, may be tried again. Any other error is final.
  Result<bool> commit(const std::vector<TabletEdit>& edits);
  bool set_aside() const { return damage_.has_value(); }          // a damaged one, by open()
  const std::optional<Error>& damage() const { return damage_; }  // Why open() has set a manifest aside.
  ManifestState state() const;
  bool has(uint64_t life) const;
  std::vector<TabletEdit> drops_of(const std::set<RangeId>& ranges) const;  // what takes away their tablets
  uint64_t new_life();

 private:
  Manifest(FileSystem& fs, std::string dir) : fs_(fs), dir_(std::move(dir)) {}
  Result<void> load();
  Result<void> set_aside_damaged();
  Result<void> roll(uint32_t features = 0);
  bool taken(const std::vector<TabletEdit>& edits) const;

  FileSystem& fs_;
  std::string dir_;
  mutable std::mutex mutex_;
  ManifestState state_;
  std::unique_ptr<File> file_;
  uint64_t file_number_ = 0;
  std::string file_name_;
  uint32_t features_ = 0;  // of the present file
  uint64_t file_bytes_ = 0;
  uint64_t snapshot_bytes_ = 0;
  uint64_t next_record_ = 0;
  uint64_t last_life_ = 0;
  std::optional<Error> broken_;
  std::optional<Error> damage_;
};

}  // namespace cairn::storage
