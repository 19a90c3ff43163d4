#include "storage/version/large_block_source.h"

#include "base/bytes.h"

namespace cairn::storage {

Result<const Block*> LargeBlockSource::load(const Sstable& table, uint32_t ordinal, BlockUse use) {
  CAIRN_TRY(const Block* block, disk_.load(table, ordinal, use));
  if (table.is_large_row(ordinal)) {
    std::erase_if(origins_, [](const Origin& origin) { return origin.block.expired(); });
    origins_.push_back({&table, ordinal, block->weak_from_this()});
  }
  return block;
}

// The block was read a moment ago, so its bytes are still in the page cache.
std::optional<StoredCopy> LargeBlockSource::find_stored_copy(const Row& row) const {
  for (const Origin& origin : origins_) {
    std::shared_ptr<const Block> block = origin.block.lock();
    if (!block || block->value(0).data() != row.value.data()) continue;
    const BlockHandle handle = origin.table->handle(origin.ordinal);
    if (handle.size > row.value.size()) break;  // The block is not compressed, so reading it again would save nothing.
    std::string bytes = unfilled_string(handle.size);
    const auto file = origin.table->file();
    if (!file || (*file)->read_at(handle.offset, bytes).value_or(0) != handle.size) break;
    const Result<StoredBlock> stored = origin.table->check(origin.ordinal, bytes);
    if (!stored) break;
    bytes.resize(stored->payload.size());
    return StoredCopy{std::move(block), stored->compression, std::move(bytes)};
  }
  return std::nullopt;
}

}  // namespace cairn::storage
