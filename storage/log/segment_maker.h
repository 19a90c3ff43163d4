// Makes segments ready for use: fills new files, or takes over dead ones. Runs in slices on a background
// thread.
#pragma once

#include <atomic>
#include <memory>
#include <optional>
#include <string>

#include "base/result.h"
#include "storage/io/file_system.h"
#include "storage/log/segment_inventory.h"

namespace cairn::storage {

struct PreparedSegment {
  uint64_t sequence = 0;
  uint64_t bytes = 0;
  bool recycled = false;
  std::shared_ptr<File> file;  // open for durable writes
  bool stamped = false;
};

struct SegmentOrder {
  uint64_t sequence = 0;
  uint64_t bytes = 0;
  bool stamped = false;
  uint64_t recycle = 0;  // A dead segment of exactly `bytes`, with stamps if the new one needs them. 0: a new file.
  // The inventory is saved at this path once the segment exists. Empty: the caller saves it.
  std::string inventory_path = {};
  SegmentInventory inventory = {};
};

// Thread safety: one thread at a time. `fs` outlives it.
class SegmentMaker {
 public:
  SegmentMaker(FileSystem& fs, std::string dir, SegmentOrder order);
  // One slice. True while more remains; then result() is set. A failed new file is removed again.
  bool step();
  // Writes wait for this segment, so the next slice does all that remains. Thread safety: any thread.
  void hurry() { hurries_ = true; }
  Result<PreparedSegment>& result() { return *result_; }

 private:
  Result<bool> fill();  // true once the segment is in place
  Result<bool> take_over();
  Result<bool> finish();
  std::string header() const;

  FileSystem& fs_;
  std::string dir_, path_, temporary_;
  SegmentOrder order_;
  std::string filler_;
  uint64_t filled_ = 0;
  std::atomic<bool> hurries_ = false;
  std::unique_ptr<File> file_;
  std::optional<Result<PreparedSegment>> result_;
};

}  // namespace cairn::storage
