#include "storage/tablet/reads/borrowed_blocks.h"

#include <algorithm>

namespace cairn::storage {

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
      if (blocks_.try_emplace({&table, ordinal}, block->shared_from_this()).second) bytes_left -= block->bytes();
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
}

const Block* BorrowedBlocks::find(const Sstable& table, uint32_t ordinal) const {
  const auto found = blocks_.find({&table, ordinal});
  return found != blocks_.end() ? found->second.get() : nullptr;
}

}  // namespace cairn::storage
