// The limits and thresholds of all replicas of a node.
#pragma once

#include <cstddef>
#include <cstdint>

#include "server/commands/rows/row_limits.h"

namespace cairn::server {

struct ReplicaOptions : RowLimits {
  uint64_t batch_bytes_max = 1u << 20;  // A fuller batch is proposed at once.
  // The most bytes of commands that may wait in one replica. Further commands are refused. So many may also wait in all
  // replicas together, or a quarter of the memory budget if that is more. Above half of this in all replicas, or a
  // sixteenth of the budget, connections that wait for replies are not read from.
  uint64_t waiting_bytes_max = 192u << 20;
  uint64_t catchup_bytes = 16u << 20;            // So much log is kept in memory for followers that are behind.
  uint64_t snapshot_catchup_bytes = 128u << 20;  // This much log is kept while a follower receives a snapshot.
  uint64_t whole_bytes_max = 1u << 20;           // Longer strings are replicated and kept in chunks.
  uint32_t chunk_bytes = 64u << 10;
  size_t bulk_piece_bytes = 64u << 10;  // The size of the pieces in which BulkRows enter the log.
  size_t arguments_here_max = 8192;     // Commands with more arguments are evaluated in the background.
  uint64_t work_here_max = 16384;  // Commands that need more units of a WorkBudget are evaluated in the background.
  // Entries with more bytes are applied after the event loop iteration that commits them.
  uint64_t applied_at_once_max = 512;
  uint64_t applied_whole_max = 2u << 20;  // Entries with more bytes are applied in parts.
  // One event loop iteration applies this many operations of an entry that is applied in parts.
  size_t operations_at_once = 4096;
  // The rows of a collection with fewer members are not prefetched, because they stay in the CPU's caches.
  uint64_t hinted_members_min = 4096;
  // The most rows and pages that the coordinator of a transaction asks for in one request.
  uint32_t origin_rows_max = UINT32_MAX;
  // A script across ranges runs this many times with guesses for missing rows. Its later runs wait for them.
  uint32_t guessing_runs = 3;
  // While a coordinator runs this many groups of transactions, small MSETs and DELs without a common key share commits.
  // A client that has the node to itself thus never waits for others.
  size_t groups_before_mixing = 4;
  // A larger queue of a feed is dropped for a gap if its stream is broken. The backlog at which writes wait for a
  // healthy stream is a small share of this.
  uint64_t feed_queue_bytes_max = 64U << 20U;
  // The simulator sets this. A leader then logs each command that reads a key without naming or declaring it.
  bool checks_declared_keys = false;
};

}  // namespace cairn::server
