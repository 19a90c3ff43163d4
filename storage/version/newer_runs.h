// What the runs above one run say about its rows.
#pragma once

#include <memory>
#include <span>
#include <vector>

#include "storage/version/version.h"

namespace cairn::storage {

enum class RowFate : uint8_t { kLives, kOverwritten, kDeleted, kPrefixDeleted };

// It may wait for the disk, and is fastest with keys in their order. Thread safety: one thread at a time, any.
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
  std::vector<PrefixView> prefixes_;  // of the run itself too
  std::vector<OpenBlock> open_;       // one for each of runs_
  uint64_t bytes_read_ = 0;
};

}  // namespace cairn::storage
