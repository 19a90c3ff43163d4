// The sealed blocks of one series during one evaluation (docs/internals/formats/series_rows.md).
#pragma once

#include <functional>

#include "server/commands/series/codec/block.h"
#include "server/commands/series/series_format.h"

namespace cairn::server::series {

// A keyspace with a retention refuses samples that lie more than this far in the future.
inline constexpr uint64_t kAheadMsMax = uint64_t{60} * 60 * 1000;
// The retention of the keyspace hides the samples before this time.
uint64_t keyspace_retention_start_ms(const RowView& rows);

// Reads and writes the sealed blocks of a time series. A block's row is named by its end time, and covers the times
// after the previous block's end.
class BlockRows {
 public:
  struct Name {
    uint64_t end_ms = 0;
    uint64_t death_ms = 0;  // When the block's row expires. It is 0 if the row never does, or is new.
  };
  struct Block {
    Name name;
    BlockHeader header;
    std::string_view bytes;  // These bytes are valid only during the visit.
  };
  using Visit = std::function<bool(const Block&)>;  // A visitor returns false to stop, and must not write rows.

  // The references must outlive this object. It keeps the bounds in `head` in step with the blocks.
  BlockRows(Call& call, Head& head, const std::string& key_prefix)
      : call_(call), head_(head), key_prefix_(key_prefix) {}

  // Visits the living blocks that end from `low_ms` to `high_ms`. `expected`: this many rows are read at first.
  void visit_blocks(uint64_t low_ms, uint64_t high_ms, End from, uint64_t expected, const Visit& visit);
  bool decode(const Block& block, Samples& out);  // Replaces `out` by the block's samples. False: the call has failed.

  // Writes a block, or deletes it if there are no samples.
  void write_block(Name name, std::span<const Sample> samples);
  // Deletes at most `blocks_max` of the oldest blocks that end before `before_ms`.
  void delete_blocks_before(uint64_t before_ms, size_t blocks_max);

 private:
  std::string row_key(uint64_t end_ms) const;

  Call& call_;
  Head& head_;
  const std::string& key_prefix_;
};

// Estimates of what the codecs cost, in units of a WorkBudget.
constexpr uint64_t work_to_decode(size_t samples) { return 2 + samples / 8; }
constexpr uint64_t work_to_encode(size_t samples) { return 2 + samples / 2; }

}  // namespace cairn::server::series
