// What a store of tablets is opened with.
#pragma once

#include <cstdint>

#include "storage/census/due_pass_limits.h"
#include "storage/census/row_class.h"
#include "storage/compaction/options.h"
#include "storage/io/io_pace.h"
#include "storage/rows/compression.h"
#include "storage/rows/row.h"
#include "storage/rows/row_family.h"

namespace cairn::storage {

struct TabletStoreOptions {
  uint64_t memtable_bytes = 64u << 20;          // a tablet seals its memtable above this
  uint64_t memtable_budget_bytes = 256u << 20;  // of all tablets of the shard: above it the largest is sealed
  uint64_t block_cache_bytes = 64u << 20;
  uint64_t hot_row_bytes = 4u << 20;  // for single rows that are read often; 0: none are kept
  uint32_t block_bytes = 2u << 10;    // raw size at which a block is closed
  uint64_t scan_steps_max = 20'000;   // of a page on the loop: some milliseconds
  uint32_t filter_bits_per_key = 10;
  Compression compression = kDefaultCompression;  // of tablets that are not told otherwise
  StrategyKind strategy = kDefaultStrategy;       // of tablets that are not told otherwise
  CompactionOptions compaction;
  uint64_t scrub_bytes_per_second = 32u << 20;    // read at most by a scrub
  uint64_t delete_bytes_per_second = 512u << 20;  // of SSTables, unlinked at most; 0: at once. See PacedDeleter
  IoPaceOptions io;                               // of compactions
  RowExpiry expiry = nullptr;                     // null: no row is ever dead by itself
  // Compactions keep a row for so long after its expiry, by the tablet's time: its owner deletes it meanwhile, which
  // Tablet::count() has to see.
  uint64_t expired_grace_ms = 0;
  bool keeps_expired = false;                  // until Tablet::keep_expired() is called
  RowClassifier classify = nullptr;            // null: no rows are counted, and take_due() has none
  uint64_t due_rows_bytes = 64u << 20;         // of memory for take_due(), all tablets together
  RowFamilies families = {};                   // Block rows are never counted, and go without a grace.
  uint64_t machine_memory_bytes = UINT64_MAX;  // Bounds what the kernel's page cache can hold.
  size_t open_tables_max = SIZE_MAX;           // The store closes further SSTable files, and opens them when needed.
  RowFilter has_weight = nullptr;              // For Tablet::weigh(). It needs `classify`. Null: no row has a weight.
  // Once the SSTables take more than this, new blocks are closed at twice `block_bytes` as they are stored. That makes
  // their indexes several times smaller.
  uint64_t large_blocks_from_bytes = UINT64_MAX;
  // If the indexes and filters of all SSTables would take more memory, the filters of the oldest runs stay on disk.
  uint64_t index_bytes_max = UINT64_MAX;
  // If the filters that fit take more than this, a start leaves those of the oldest runs to the background.
  uint64_t start_filter_bytes = 64U << 20;
  // A compaction closes a table at so many rows, because building its filter takes about 50 bytes of memory for each.
  uint64_t table_rows_max = UINT64_MAX;
  DuePassLimits due_pass = {};
};

// Of memtable_budget_bytes; see TabletStore::has_memory().
inline constexpr uint64_t kMemtableLimit = 2;

}  // namespace cairn::storage
