// Finds out whether newer sorted runs have overwritten or deleted a row.
#pragma once

#include <memory>
#include <span>
#include <vector>

#include "storage/version/version.h"

namespace cairn::storage {

enum class RowFate : uint8_t { kLives, kOverwritten, kDeleted, kPrefixDeleted };

// It may wait for the disk, and is fastest with keys in their order. Thread safety: any thread, but one at a time.
class NewerRuns {
 public:
  NewerRuns(std::shared_ptr<const Version> version, uint64_t run);
  Result<RowFate> fate_of(const Row& row);
  uint64_t bytes_read() const { return bytes_read_; }

 private:
  struct OpenBlock {
    const Sstable* table = nullptr;
    uint32_t ordinal = 0;
    std::shared_ptr<const Block> block;
  };

  std::shared_ptr<const Version> version_;
  std::span<const Run> runs_;
  std::vector<PrefixView> prefixes_;  // The prefix tombstones of the newer runs and of the row's own run.
  std::vector<OpenBlock> open_;       // one for each of runs_
  uint64_t bytes_read_ = 0;
};

}  // namespace cairn::storage
