#include "storage/version/prefetch.h"

#include <boost/container/static_vector.hpp>

#include "base/checksum.h"

namespace cairn::storage {
namespace {
constexpr size_t kPrefetchedRowsMax = 16;
constexpr size_t kPrefetchedTablesMax = 8;  // Limits the tables that are prefetched for one row.

struct ComingRow {
  std::string_view key;
  uint64_t hash = 0;
  boost::container::static_vector<RunTable, kPrefetchedTablesMax> tables = {};
  const Block* block = nullptr;
};

void prefetch_filters(ComingRow& row, const Version& version) {
  for (const Run& run : version.runs_of(Family::kPlain)) {
    const auto [table, filter] = table_for(run, row.key);
    if (table == nullptr) continue;
    filter->prefetch(row.hash);
    row.tables.push_back({table, filter});
    if (row.tables.size() == kPrefetchedTablesMax) return;
  }
}

const Block* find_cached_block_of_row(const ComingRow& row, BlockCache& cache) {
  for (const auto& [table, filter] : row.tables) {
    if (!filter->may_contain(row.hash)) continue;
    const uint32_t ordinal = table->block_for(row.key);
    return ordinal < table->blocks() ? cache.find(*table->cached(), ordinal, BlockUse::kScan) : nullptr;
  }
  return nullptr;
}
}  // namespace

void prefetch_rows(std::span<const std::string> row_keys, const Memtable& memtable, const HotRows& hot,
                   const Version& version, BlockCache& cache) {
  boost::container::static_vector<ComingRow, kPrefetchedRowsMax> rows;
  for (const std::string& key : row_keys.first(std::min(row_keys.size(), kPrefetchedRowsMax))) {
    rows.push_back({key, hash64(key)});
    memtable.prefetch_slot(rows.back().hash);
  }
  for (ComingRow& row : rows) {
    if (memtable.prefetch_entry(row.hash)) continue;
    hot.prefetch(row.hash);
    hot.prefetch_offer(row.hash);
    prefetch_filters(row, version);
  }
  for (ComingRow& row : rows) {
    row.block = find_cached_block_of_row(row, cache);
    __builtin_prefetch(row.block);
  }
  for (const ComingRow& row : rows) {
    if (row.block != nullptr) row.block->prefetch();
  }
  for (const ComingRow& row : rows) {
    if (row.block != nullptr) row.block->prefetch_row(row.hash);
  }
}

}  // namespace cairn::storage
