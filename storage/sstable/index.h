// Which data block of a table may hold a key.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "storage/sstable/format.h"
#include "storage/sstable/sorted_keys.h"

namespace cairn::storage {

// In memory while the table is open: per block its place and a separator, a key that is not below the block's last
// and below the next one's first. Immutable once parsed; thread safe.
//
// The blocks form groups of 16. Only the first of a group has a whole separator and an offset. The others are kept as
// differences, like in the file, so a block takes about eight bytes, and a lookup decodes one group at most.
class TableIndex {
 public:
  // `last_keys`: as version 1 has it, with whole keys. `data_bytes`: what the blocks must lie within.
  static Result<TableIndex> parse(std::string_view bytes, bool last_keys, uint32_t blocks, uint64_t data_bytes,
                                  const std::string& path);
  uint32_t size() const { return blocks_; }
  uint64_t data_bytes() const { return data_bytes_; }  // The blocks lie back to back, from offset 0 up to here.
  BlockHandle handle(uint32_t block) const;
  uint32_t find(std::string_view key) const;  // the only block that may hold it; size() = none
  std::string separator(uint32_t block) const;
  size_t memory_bytes() const {
    return firsts_.memory_bytes() + groups_.size() * sizeof(Group) + separators_.size() + sizes_.size();
  }

 private:
  static constexpr uint32_t kGroupBlocks = 16;
  struct Group {
    uint64_t offset = 0;                 // Where its first block lies in the file.
    uint32_t separators = 0, sizes = 0;  // Where its entries begin in the members of these names.
  };

  uint32_t blocks_ = 0;
  uint64_t data_bytes_ = 0;
  SortedKeys firsts_;  // The separator of each group's first block.
  std::vector<Group> groups_;
  // Every other separator is a varint with the length of the prefix that it shares with the one before, and then the
  // rest with its length. Invariant: that prefix is the longest one, which find() relies on.
  std::string separators_;
  std::string sizes_;  // The stored size of each block, as a varint.
};

// Version 2: per block the bytes that its separator shares with the one before, the others, and the stored size.
// The blocks lie one behind the other from offset 0 on.
class IndexBuilder {
 public:
  // `next_key`: first of the block that follows; empty: none does.
  void add(std::string_view last_key, std::string_view next_key, uint32_t stored_size);
  std::string finish(uint32_t blocks) const;

 private:
  std::string entries_, previous_;
};

// A short key that is not below `last` and below `next`. Requires: last < next.
std::string separator_between(std::string_view last, std::string_view next);

}  // namespace cairn::storage
