// The rows of one range as a source of keys.
#pragma once

#include <span>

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
  uint64_t first_offset = 0;  // Key::offset rises from there, and is the same in every reading of these rows
};

// `copies`: one, or those of all holders of a convergent range, which are merged. Key::database is the number that
// SELECT takes. Returns the offset behind the last key. It waits for the disk, on any thread.
//
// Each piece of a series has the options and all settings in `value.series`, and some of the blocks; `before` counts
// blocks. `whole` is set as for other keys. Like DUMP it lacks the rules, which only `value.series.settings` has.
// Of a string with siblings the newest one comes, with a warning.
Result<uint64_t> read_rows(const sharding::RangeDescriptor& range, std::span<storage::PinnedRows* const> copies,
                           const RowReading& reading, Sink& sink);

}  // namespace cairn::server::transfer
