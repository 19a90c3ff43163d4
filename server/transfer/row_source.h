// The rows of one range as a source of keys.
#pragma once

#include <functional>
#include <span>

#include "server/cluster/backups/census.h"
#include "server/transfer/piece.h"

namespace cairn::storage {
class PinnedRows;
}
namespace cairn::sharding {
struct RangeDescriptor;
}

namespace cairn::server {
struct CutPart;
}

namespace cairn::server::transfer {

struct RowReading {
  uint64_t now_ms = 0;        // Keys, fields and samples that have expired by this time are left out.
  uint64_t retention_ms = 0;  // The retention that the keyspace sets for time series.
  size_t piece_bytes = kPieceBytesMax;
  // Unreadable keys are skipped, and named in the returned Census. That costs a second reading of every large key.
  bool skips_unreadable = true;
  std::vector<std::string> left_out = {};  // See CutPart::left_out.
};

// Hands the keys of a range to the sink, and returns their census (count and digest). It fails unless the sink has got
// every key that the census counts. It waits for the disk, and may run on any thread.
// `replicas` has one copy of the range; for a convergent range it has the copies of all holders, which are merged.
// Key::database is the number that SELECT takes, and Key::offset is equal in every reading of these rows.
// Each piece of a series has the options, all settings and some of the blocks in `value.series`, and Piece::before
// counts blocks. Piece::whole lacks the rules of a series, as DUMP does. A string with concurrent values (siblings)
// yields only the newest one, with a warning. The blocks of a series include the hidden samples that its rules need.
Result<Census> read_range_keys_into_sink(const sharding::RangeDescriptor& range,
                                         std::span<storage::PinnedRows* const> replicas, const RowReading& reading,
                                         Sink& sink);

// Returns the key count and digest that read_range_keys_into_sink() would, but ignores the keyspace's retention and
// needs no sink. An error of `check_cancelled` ends the counting.
Result<Census> compute_key_count_and_digest(const CutPart& part, storage::PinnedRows& copy, uint64_t now_ms,
                                            const std::function<Result<void>()>& check_cancelled);

}  // namespace cairn::server::transfer
