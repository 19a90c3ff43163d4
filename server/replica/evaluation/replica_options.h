// What can be set about the replicas of a node.
#pragma once

#include <cstddef>
#include <cstdint>

#include "server/commands/rows/row_limits.h"

namespace cairn::server {

struct ReplicaOptions : RowLimits {
  uint64_t batch_bytes_max = 1u << 20;  // a fuller batch is proposed at once
  // Commands that wait for rows, memory, the log or each other; above it they are refused. Above half of it, in all
  // replicas together, connections that wait for replies are not read from.
  uint64_t waiting_bytes_max = 192u << 20;
  uint64_t catchup_bytes = 16u << 20;            // log kept in memory for followers that are behind
  uint64_t snapshot_catchup_bytes = 128u << 20;  // the same while one of them receives a snapshot
  uint64_t whole_bytes_max = 1u << 20;           // longer strings are replicated and kept in chunks
  uint32_t chunk_bytes = 64u << 10;
  size_t bulk_piece_bytes = 64u << 10;    // see BulkRows
  size_t arguments_here_max = 8192;       // commands with more are evaluated in the background
  uint64_t work_here_max = 16384;         // and so are those that need more units of a WorkBudget
  uint64_t applied_at_once_max = 512;     // bytes: larger entries are applied behind their turn
  uint64_t applied_whole_max = 2u << 20;  // bytes: larger entries are applied in parts
  size_t operations_at_once = 4096;       // of such an entry; then others have their turn
  uint64_t hinted_members_min = 4096;     // The rows of a smaller collection stay in the caches of the processor.
  uint32_t origin_rows_max = UINT32_MAX;  // It caps the rows and pages in one request of a transaction's origin.
  // A script across ranges runs so many times with guesses for what is missing. Later runs wait for it.
  uint32_t guessing_runs = 3;
};

}  // namespace cairn::server
