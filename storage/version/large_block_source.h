// Reads the input blocks of a compaction, and remembers where those with a large row came from. If such a row survives,
// the output copies its compressed bytes, because compressing them again would take most of the compaction's CPU time.
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "storage/version/version.h"

namespace cairn::storage {

// Thread safety: one thread at a time. Ownership: the tables outlive it.
class LargeBlockSource final : public BlockSource {
 public:
  Result<const Block*> load(const Sstable& table, uint32_t ordinal, BlockUse use) override;
  // Returns the stored form of the block that `row` points into. Returns nothing if that is no block of a large row, or
  // if it cannot be read again, in which case the row is compressed as usual.
  std::optional<StoredCopy> find_stored_copy(const Row& row) const;
  uint64_t stored_bytes_read() const { return disk_.stored_bytes_read(); }

 private:
  struct Origin {
    const Sstable* table;
    uint32_t ordinal;
    std::weak_ptr<const Block> block;  // It expires when the cursor moves on, so each input run has about one Origin.
  };

  DiskSource disk_{0};
  std::vector<Origin> origins_;
};

}  // namespace cairn::storage
