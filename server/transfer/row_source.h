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

namespace cairn::server::transfer {

struct RowReading {
  uint64_t now_ms = 0;        // keys, fields and samples that are due by then are left out
  uint64_t retention_ms = 0;  // of the keyspace
  size_t piece_bytes = kPieceBytesMax;
  bool skips_unreadable = true;  // The census names such keys. That costs a second reading of every large key.
};

// `copies`: one, or those of all holders of a convergent range, which are merged. Key::database is the number that
// SELECT takes, and Key::offset is the same in every reading of these rows. It waits for the disk, on any thread.
// It returns the census of the rows, and fails unless the sink has got every key that the census counts.
//
// Each piece of a series has the options and all settings in `value.series`, and some of the blocks; `before` counts
// blocks. `whole` is set as for other keys. Like DUMP it lacks the rules, which only `value.series.settings` has.
// Of a string with siblings the newest one comes, with a warning.
Result<Census> read_rows(const sharding::RangeDescriptor& range, std::span<storage::PinnedRows* const> copies,
                         const RowReading& reading, Sink& sink);

// The same census without a sink, and without the keyspace's retention. An error of `go_on` ends it.
Result<Census> count_rows(const sharding::RangeDescriptor& range, storage::PinnedRows& copy, uint64_t now_ms,
                          const std::function<Result<void>()>& go_on);

}  // namespace cairn::server::transfer
