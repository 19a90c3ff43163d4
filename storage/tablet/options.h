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
  uint64_t hot_row_bytes = 4u << 20;  // The size of the row cache. 0 disables it.
  uint32_t block_bytes = 2u << 10;    // raw size at which a block is closed
  uint64_t scan_steps_max = 20'000;   // Limits the rows that one scan visits on the event loop, to a few milliseconds.
  uint32_t filter_bits_per_key = 10;
  Compression compression = kDefaultCompression;  // The default for tablets without their own setting.
  StrategyKind strategy = kDefaultStrategy;       // The default for tablets without their own setting.
  CompactionOptions compaction;
  uint64_t scrub_bytes_per_second = 32u << 20;  // Limits the read rate of a scrub.
  // Limits the rate of deleting SSTables. 0 means no limit. See PacedDeleter.
  uint64_t delete_bytes_per_second = 512u << 20;
  IoPaceOptions io;            // The I/O rate limits of compactions.
  RowExpiry expiry = nullptr;  // Returns a row's expiry time. If null, rows never expire.
  // Compactions keep an expired row for this long. That gives the caller time to delete it explicitly, which keeps
  // Tablet::count() correct.
  uint64_t expired_grace_ms = 0;
  bool keeps_expired = false;           // The initial value of Tablet::keep_expired().
  RowClassifier classify = nullptr;     // null: no rows are counted, and take_due() has none
  uint64_t due_rows_bytes = 64u << 20;  // Limits the memory of the expiry indexes of all tablets together.
  RowFamilies families = {};            // Block rows are never counted, and expired_grace_ms does not apply to them.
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
  // A compaction closes a table at this many rows, because building its filter takes about 50 bytes of memory for each.
  uint64_t table_rows_max = UINT64_MAX;
  DuePassLimits due_pass = {};
};

// Writes stall when the memtables reach this multiple of memtable_budget_bytes. See TabletStore::has_memory().
inline constexpr uint64_t kMemtableLimit = 2;

}  // namespace cairn::storage
