#include "storage/tablet/reads/borrowed_blocks.h"

#include <algorithm>
#include <bit>

namespace cairn::storage {
namespace {
std::pair<uintptr_t, uint32_t> place_of_block(const Sstable& table, uint32_t ordinal) {
  return {std::bit_cast<uintptr_t>(&table), ordinal};
}
}  // namespace

BorrowedBlocks::BorrowedBlocks(BlockCache& cache, const Version& version, std::span<const std::string> prefixes) {
  uint64_t lookups_left = kLookupsMax, bytes_left = std::min(kBytesMax, cache.capacity() / 4);
  const auto borrow_between = [&](const Sstable& table, std::string_view first, std::string_view last) {
    const uint32_t begin = table.block_for(first), end = std::min(table.block_for(last) + 1, table.blocks());
    // Among very many blocks, the few that could be borrowed are unlikely to be the ones that are read.
    if (begin >= end || end - begin > lookups_left) return;
    lookups_left -= end - begin;
    for (uint32_t ordinal = begin; ordinal < end; ++ordinal) {
      const Block* block = cache.find(*table.cached(), ordinal, BlockUse::kScan);
      if (block == nullptr || block->bytes() > bytes_left) continue;
      blocks_.push_back({place_of_block(table, ordinal), block->shared_from_this()});
      bytes_left -= block->bytes();
    }
  };
  for (const std::string& prefix : prefixes) {
    const std::string last = prefix + '\xff';
    for (const Run& run : version.runs) {
      auto info = std::ranges::lower_bound(run.infos, std::string_view(prefix), {}, &SstableInfo::largest);
      for (; info != run.infos.end() && info->smallest <= last && lookups_left > 0; ++info)
        borrow_between(*run.tables[static_cast<size_t>(info - run.infos.begin())], prefix, last);
    }
  }
  std::ranges::sort(blocks_, {}, &Borrowed::place);
  spare_bytes_ = std::min(bytes_left, cache.room());
}

const Block* BorrowedBlocks::find(const Sstable& table, uint32_t ordinal) const {
  const auto place = place_of_block(table, ordinal);
  const auto found = std::ranges::lower_bound(blocks_, place, {}, &Borrowed::place);
  return found != blocks_.end() && found->place == place ? found->block.get() : nullptr;
}

bool BorrowedBlocks::try_to_reserve(uint64_t bytes) {
  if (bytes > spare_bytes_) return false;
  spare_bytes_ -= bytes;
  return true;
}

}  // namespace cairn::storage
