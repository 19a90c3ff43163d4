// The block cache belongs to the event loop. So a background reader borrows the cached blocks of its keys before it
// starts. Otherwise each long command would read, verify and decompress them again.
#pragma once

#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "storage/cache/block_cache.h"
#include "storage/version/version.h"

namespace cairn::storage {

// Thread safety: construct it on the loop of the cache. Afterwards any thread may use it.
class BorrowedBlocks {
 public:
  // Both limits bound the time on the loop, and the memory that outlives an eviction.
  static constexpr uint32_t kLookupsMax = 2048;
  static constexpr uint64_t kBytesMax = 32U << 20U;

  BorrowedBlocks() = default;
  BorrowedBlocks(BlockCache& cache, const Version& version, std::span<const std::string> prefixes);

  // Null: the block has to be read. Requires: the version is still alive.
  const Block* find(const Sstable& table, uint32_t ordinal) const;
  // Whether the reader may keep a further block, in order to give it to the cache afterwards.
  bool try_to_reserve(uint64_t bytes);

 private:
  struct Borrowed {
    std::pair<uintptr_t, uint32_t> place;  // The address of the table, and the block's ordinal.
    std::shared_ptr<const Block> block;
  };
  std::vector<Borrowed> blocks_;  // Sorted by place.
  uint64_t spare_bytes_ = 0;
};

}  // namespace cairn::storage
