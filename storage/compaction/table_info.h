// What strategies, manifest and operators know about an SSTable.
#pragma once

#include <cstdint>
#include <string>

#include "base/types.h"
#include "storage/compaction/shared_key.h"

namespace cairn::storage {

struct SstableInfo {
  uint64_t id = 0;   // unique per node
  uint64_t run = 0;  // tables of one sorted run share it; of two versions of a key the one in the higher run is newer
  uint32_t level = 0;
  SharedKey smallest;  // no row before it belongs to the tablet, even if the file has one (see `trimmed`)
  SharedKey largest;   // The last row key, inclusive.
  uint64_t bytes = 0;
  uint64_t entries = 0;
  uint64_t tombstones = 0;  // Counts both point and prefix tombstones.
  SequenceNumber min_sequence;
  SequenceNumber max_sequence;
  uint64_t min_time_ms = 0;  // write times of the entries
  uint64_t max_time_ms = 0;
  // After a split, only rows and prefix tombstones in [begin, end) belong to this tablet. An empty bound is unlimited.
  // The counts above still describe the whole file.
  std::string begin;
  std::string end;
  bool shared = false;    // A split gave the rest of the file to another tablet.
  bool ingested = false;  // all of its rows count as written at max_sequence and max_time_ms, whatever the file says
  std::string_view own_begin() const { return trimmed ? smallest.view() : begin; }  // Nothing before it counts.
  bool bounded() const { return shared || !begin.empty() || !end.empty(); }

  // Not in the manifest: found when the file is opened.
  uint64_t passed = 0;            // How many obsolete rows scans have had to skip here. See ReadOptions.
  uint64_t dense_tombstones = 0;  // point tombstones in blocks of which they are at least three quarters of the rows
  uint64_t dead_bytes = 0;        // The estimated part of `bytes` that no longer belongs to the tablet.
  bool trimmed = false;           // The file has rows below `smallest`, which must be ignored.
  uint64_t expiring = 0;          // The number of rows with an expiry time.
  uint64_t min_expiry_ms = 0;     // The earliest of those times.
  uint64_t max_expiry_ms = 0;
  uint64_t dead_from_ms = ~0ull;  // from then on every row is dead or a tombstone; ~0: never
  SharedKey span_begin;           // first key that a row or a deleted prefix of the table may concern
  SharedKey span_end;             // The exclusive end of that key span, or empty if it is unbounded.
};

// Whether at least three quarters of a block's rows are tombstones.
inline bool is_dense(uint64_t rows, uint64_t tombstones) { return tombstones > 0 && tombstones * 4 >= rows * 3; }

// May two tables say something about the same key?
bool spans_overlap(const SstableInfo& a, const SstableInfo& b);

}  // namespace cairn::storage
