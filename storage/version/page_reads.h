// Reads the adjacent blocks of a page together, because a read costs far more than the bytes that it brings.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "storage/cache/block_cache.h"
#include "storage/rows/row_page.h"
#include "storage/sstable/sstable.h"

namespace cairn::storage {

// The blocks [first, end) of a table.
struct BlockExtent {
  static constexpr uint32_t kBytesMax = 32U << 10;  // Only an extent of one block may be larger.

  BlockExtent(const Sstable& table, uint32_t ordinal)
      : first(ordinal), end(ordinal + 1), stored(table.handle(ordinal)) {}
  // Extends a one-block extent by the adjacent blocks that the scan will probably need, stopping at a cached one.
  // Returns false if the scan needs more than kBytesMax of this table.
  bool extend_for(const RowPage& page, const Sstable& table, BlockCache& cache);

  uint32_t first, end;
  BlockHandle stored;
};

// What one scan of a page reads from the kernel's page cache. Thread safety: event loop only.
class PageReads {
 public:
  // Both outlive this object.
  PageReads(const RowPage& page, BlockCache& cache) : page_(page), cache_(cache) {}

  const RowPage& page() const { return page_; }
  // Like Sstable::read_stored_cached(). The result is valid until the next call.
  Result<std::optional<StoredBlock>> read(const Sstable& table, uint32_t ordinal, BlockUse use, CachedReader& files);

 private:
  struct Buffer {
    const Sstable* table;
    BlockExtent extent;
    std::string bytes;
  };

  const RowPage& page_;
  BlockCache& cache_;
  std::vector<Buffer> buffers_;  // At most one for each table.
};

}  // namespace cairn::storage
