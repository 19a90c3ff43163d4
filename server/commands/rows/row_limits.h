// The sizes by which commands read and write rows. Tests lower them, to reach the product's limits with little data.
#pragma once

#include <cstdint>

namespace cairn {
class MemoryBudget;
}  // namespace cairn

namespace cairn::server {

struct ServerFacts;

struct RowLimits {
  uint64_t first_page_rows = UINT64_MAX;  // It caps the first page of a walk through a collection. Later pages grow.
  uint32_t block_samples_min = 240;       // Without a retention, a block of a series is sealed only with this many.
  // Caps the rows of one log entry: this many for kSharedEntryMax, and twice as many for kOwnEntryMax.
  uint32_t entry_rows_max = UINT32_MAX;
  // A hash, set, sorted set or short list stays in its meta row up to this size. Each change replicates that row.
  uint32_t packed_bytes_max = 4096;
  uint32_t json_piece_bytes = 4096;        // A value of a JSON document is split into pieces when it has more bytes.
  uint32_t feed_page_bytes = 512U << 10U;  // A feed publishes about this many bytes of a queue at once, at most.
  MemoryBudget* memory = nullptr;          // The node's budget. MemoryBudget::or_unlimited() stands in for null.
  const ServerFacts* server = nullptr;     // Null: the rows are not evaluated for a client.
};

}  // namespace cairn::server
