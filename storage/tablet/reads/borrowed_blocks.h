// The block cache belongs to the event loop. So a background reader borrows the cached blocks of its keys before it
// starts. Otherwise each long command would read, verify and decompress them again.
#pragma once

#include <map>
#include <memory>
#include <span>
#include <string>
#include <utility>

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

 private:
  std::map<std::pair<const Sstable*, uint32_t>, std::shared_ptr<const Block>> blocks_;
};

}  // namespace cairn::storage
