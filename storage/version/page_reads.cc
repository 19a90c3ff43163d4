#include "storage/version/page_reads.h"

#include <algorithm>

#include "base/bytes.h"
#include "storage/version/version.h"

namespace cairn::storage {
namespace {
constexpr size_t kPageBuffersMax = 16;

// Returns the furthest block that may have rows of the page, in its direction.
uint32_t last_block_of(const RowPage& page, const Sstable& table) {
  if (page.reverse) return table.block_for(std::max(page.prefix, page.bound));
  std::string end = behind_prefix(page.prefix);
  if (!page.bound.empty() && (end.empty() || page.bound < end)) end = page.bound;
  return std::min(end.empty() ? table.blocks() : table.block_for(end), table.blocks() - 1);
}
}  // namespace

bool BlockExtent::extend_for(const RowPage& page, const Sstable& table, BlockCache& cache) {
  const uint64_t rows_per_block = std::max<uint64_t>(table.info().entries / table.blocks(), 1);
  const uint32_t last = last_block_of(page, table);
  for (uint64_t rows = (rows_per_block + 1) / 2; rows < page.rows_max; rows += rows_per_block) {
    if (page.reverse ? first <= last : end > last) break;
    const uint32_t next = page.reverse ? first - 1 : end;
    const BlockHandle handle = table.handle(next);
    if (stored.size >= page.bytes_max || table.is_large_row(next)) break;
    if (uint64_t{stored.size} + handle.size > kBytesMax) return false;
    if (cache.find(*table.cached(), next, BlockUse::kScan) != nullptr ||
        cache.find_packed(*table.cached(), next, BlockUse::kScan) != nullptr)
      break;
    first = std::min(first, next);
    end = std::max(end, next + 1);
    stored = {std::min(stored.offset, handle.offset), stored.size + handle.size};
  }
  return true;
}

Result<std::optional<StoredBlock>> PageReads::read(const Sstable& table, uint32_t ordinal, BlockUse use,
                                                   CachedReader& files) {
  auto buffer = std::ranges::find(buffers_, &table, &Buffer::table);
  if (buffer == buffers_.end() || ordinal < buffer->extent.first || ordinal >= buffer->extent.end) {
    if (buffer != buffers_.end()) buffers_.erase(buffer);
    if (buffers_.size() == kPageBuffersMax) buffers_.erase(buffers_.begin());
    BlockExtent extent(table, ordinal);
    // A scan with a skip filter may seek again immediately, so do not read ahead after a seek.
    if (page_.skip == nullptr || use == BlockUse::kScan) extent.extend_for(page_, table, cache_);
    std::string bytes = unfilled_string(extent.stored.size);
    CAIRN_TRY(const auto got, table.read_cached(files, extent.stored.offset, bytes));
    if (got != bytes.size()) return std::optional<StoredBlock>();
    buffer = buffers_.insert(buffers_.end(), {&table, extent, std::move(bytes)});
  }
  const BlockHandle handle = table.handle(ordinal);
  const auto block = table.check(
      ordinal, std::string_view(buffer->bytes).substr(handle.offset - buffer->extent.stored.offset, handle.size));
  return block ? std::optional(*block) : std::nullopt;  // A read from the device will tell whether it is damaged.
}

}  // namespace cairn::storage
