// What the tablets of a store count.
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
  Counter io_waits, io_wait_ns;   // of compactions, for their turn at the device
  Counter compaction_ns;          // in which one was under way
  DurationHistogram flush_time;   // of one memtable, from the first byte until it is in the manifest
  std::array<Counter, 2> stalls;  // by FlushStall
  Counter hot_row_hits, hot_row_misses;
  Counter cache_hits, cache_packed_hits, cache_misses;  // of blocks; packed ones are among the hits
  Counter disk_fetches, filter_negatives;
  Counter page_hits, page_misses;  // of the misses: blocks that the kernel had in memory, or had not
  Counter direct_reads;            // Blocks that were read past the page cache.
  Counter filter_true_positives, filter_false_positives;  // runs that a filter let a lookup search
  CountHistogram runs_touched;                            // of a lookup that went beyond the memtables
  Counter corrupt_blocks;
  Counter scrubs;  // that were complete
  Counter scrubbed_bytes, scrub_errors;
  Counter blocks_read_ahead = {};  // Blocks that were read before their lookups.
};

}  // namespace cairn::storage
