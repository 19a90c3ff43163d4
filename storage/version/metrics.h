// The metric counters of a tablet store.
#pragma once

#include <array>
#include <cstdint>
#include <iterator>

#include "base/metrics.h"
#include "storage/compaction/cause.h"
#include "storage/compaction/options.h"

namespace cairn::storage {

// Why memtables could not be written out.
enum class FlushStall : uint8_t { kNoSpace, kError };

struct TabletStoreMetrics {
  Counter user_bytes;  // see Amplification
  Counter flushes, compactions, bytes_flushed, bytes_compacted_in, bytes_compacted_out;
  Counter bytes_dropped, bytes_expired_read;  // see Amplification
  struct Moved {
    Counter read, written;  // bytes
  };
  // What compactions have moved, by strategy and cause.
  std::array<std::array<Moved, std::size(kCompactionCauses)>, std::size(kStrategyKinds)> moved;
  Counter io_waits, io_wait_ns;   // How often and how long compactions waited for the I/O rate limit.
  Counter compaction_ns;          // The time spent in compactions.
  DurationHistogram flush_time;   // The time from starting a memtable's flush to its manifest commit.
  std::array<Counter, 2> stalls;  // by FlushStall
  Counter hot_row_hits, hot_row_misses;
  // Block cache lookups. Hits on compressed ("packed") blocks also count in cache_hits.
  Counter cache_hits, cache_packed_hits, cache_misses;
  Counter disk_fetches, filter_negatives;
  Counter page_hits, page_misses;  // The block cache misses that hit or missed the kernel's page cache.
  Counter direct_reads;            // Blocks that were read past the page cache.
  Counter filter_true_positives, filter_false_positives;  // runs that a filter let a lookup search
  CountHistogram runs_touched;  // The sorted runs searched per lookup that missed the memtables.
  Counter corrupt_blocks;
  Counter scrubs;  // The number of completed scrubs.
  Counter scrubbed_bytes, scrub_errors;
  Counter blocks_read_ahead = {};  // Blocks that were read before their lookups.
};

}  // namespace cairn::storage
