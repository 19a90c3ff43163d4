// Statistics of tablets and stores.
#pragma once

#include <cstdint>
#include <string>

#include "storage/compaction/options.h"
#include "storage/compaction/tree_shape.h"
#include "storage/rows/compression.h"
#include "storage/tablet/maintenance/background_errors.h"
#include "storage/version/position.h"

namespace cairn::storage {

// The counters for write, read and space amplification, since the tablet was opened.
struct Amplification {
  uint64_t user_bytes = 0;           // keys and values of the operations applied; replayed ones too
  uint64_t flushed_bytes = 0;        // written by flushes
  uint64_t compacted_in_bytes = 0;   // The size of the SSTables that compactions have consumed.
  uint64_t compacted_out_bytes = 0;  // written by compactions
  uint64_t dropped_bytes = 0;        // The size of the SSTables deleted unread, because all their rows had expired.
  uint64_t expired_read_bytes = 0;   // keys and values of expired rows that compactions had to read
  uint64_t reads = 0;                // lookups of one row that went beyond the memtables
  uint64_t runs_probed = 0;  // The sorted runs that those lookups searched, excluding those that a filter ruled out.
  uint64_t total_bytes = 0;  // The size of all SSTables.
  uint64_t live_bytes = 0;   // estimate of what they would take without obsolete rows
  // Bytes written per byte of the user's, sorted runs per lookup, bytes on disk per live byte; 0: nothing to go by yet.
  double write() const { return ratio(flushed_bytes + compacted_out_bytes, user_bytes); }
  double read() const { return ratio(runs_probed, reads); }
  double space() const { return ratio(total_bytes, live_bytes); }
  void add(const Amplification& other) {
    user_bytes += other.user_bytes;
    flushed_bytes += other.flushed_bytes;
    compacted_in_bytes += other.compacted_in_bytes;
    compacted_out_bytes += other.compacted_out_bytes;
    dropped_bytes += other.dropped_bytes;
    expired_read_bytes += other.expired_read_bytes;
    reads += other.reads;
    runs_probed += other.runs_probed;
    total_bytes += other.total_bytes;
    live_bytes += other.live_bytes;
  }

 private:
  static double ratio(uint64_t a, uint64_t b) { return b == 0 ? 0 : static_cast<double>(a) / static_cast<double>(b); }
};

struct TabletStats {
  AppliedPosition applied;
  AppliedPosition flushed;
  uint64_t memtable_bytes = 0;  // Includes mutable and sealed memtables.
  uint64_t sstables = 0;
  uint64_t runs = 0;
  uint64_t sstable_bytes = 0;
  uint64_t entries_estimate = 0;  // rows in SSTables and memtables, duplicates counted
  StrategyKind strategy = kDefaultStrategy;
  Compression compression = kDefaultCompression;
  bool compacting = false;  // a compaction is under way
  // The log index up to which a requested full compaction merges, or 0 if there is none.
  uint64_t full_compaction_at = 0;
  Amplification amplification;
  bool corrupt = false;    // checksums of its files show damage
  std::string corruption;  // Describes the corruption and its location.
  TabletHealth health;
  TimeWindows windows;
  uint64_t deletions = 0;  // The number of point deletions since the store was opened.
};

// The memory and the files that a store holds at the moment.
struct StoreResources {
  uint64_t cache_bytes = 0, cache_capacity = 0;  // The blocks in the block cache, and its limit.
  uint64_t hot_row_bytes = 0;
  uint64_t index_bytes = 0;  // The indexes and filters of all SSTables.
  uint64_t job_bytes = 0;    // An estimate for the flushes, compactions and scans that run.
  uint64_t open_tables = 0;
  uint64_t closed_tables = 0;  // So often a file was closed to keep the limit of open files.
  // These two are 0 while all indexes and filters fit into TabletStoreOptions::index_bytes_max.
  uint64_t all_index_bytes = 0;    // What they would take with all filters.
  uint64_t least_index_bytes = 0;  // What they take without the filters that may stay on disk.
};

// The current values of a store's gauge metrics.
struct StoreGauges {
  TreeShape tree;           // Summed over all tablets.
  uint64_t temp_bytes = 0;  // The size of compaction output that is not installed yet.
  // The next two are averaged over RecentRates::kWindow.
  double recent_write_amplification = 0;
  double compaction_bytes_per_second = 0;
  uint64_t io_rate = 0;     // bytes a second that compactions may move; see IoPace
  bool io_limited = false;  // Compactions are being throttled, because foreground reads wait for the disk.
  // The compressed and uncompressed bytes in the block cache.
  uint64_t cache_packed_bytes = 0, cache_unpacked_bytes = 0;
};

}  // namespace cairn::storage
