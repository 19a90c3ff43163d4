// The blocks that were read ahead for one batch of lookups (storage/tablet/reads/block_read_ahead.h).
#pragma once

#include <algorithm>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "storage/sstable/sstable.h"

namespace cairn::storage {

struct BlockAhead {
  const Sstable* table = nullptr;
  uint32_t ordinal = 0;
  std::shared_ptr<const void> version;  // Keeps the table alive.
  std::shared_ptr<const File> file;     // Stays open while the block is read.
  std::string buffer;
  std::span<char> bytes;              // The part of `buffer` that the device fills.
  size_t begin = 0, size = 0;         // The place of the block in `bytes`.
  std::optional<StoredBlock> stored;  // Unset while the read is pending, or if it or its checksum failed.
};

// A block stays at its address, and clear() keeps the buffers for the next batch. Thread safety: event loop only.
class BlocksAhead {
 public:
  BlockAhead& add(const Sstable& table, uint32_t ordinal) {
    if (places_.size() == blocks_.size()) blocks_.push_back(std::make_unique<BlockAhead>());
    BlockAhead& block = *blocks_[places_.size()];
    places_.emplace_back(block.table = &table, block.ordinal = ordinal);
    return block;
  }
  bool has(const Sstable& table, uint32_t ordinal) const {
    return std::ranges::find(places_, Place(&table, ordinal)) != places_.end();
  }
  // Returns null if the block is not there. The search is quick for lookups in the order of add().
  const StoredBlock* find(const Sstable& table, uint32_t ordinal) {
    for (size_t tried = 0; tried < places_.size(); ++tried, last_ = (last_ + 1) % places_.size()) {
      if (places_[last_] != Place(&table, ordinal)) continue;
      const std::optional<StoredBlock>& stored = blocks_[last_]->stored;
      return stored ? &*stored : nullptr;
    }
    return nullptr;
  }
  void clear() {
    for (const auto& block : std::span(blocks_).first(places_.size())) {
      block->version.reset();
      block->stored.reset();
    }
    places_.clear();
    last_ = 0;
  }

  uint64_t stored_bytes() const {
    uint64_t bytes = 0;
    for (const auto& block : std::span(blocks_).first(places_.size())) bytes += block->size;
    return bytes;
  }
  uint64_t buffer_bytes() const {
    uint64_t bytes = 0;
    for (const auto& block : blocks_) bytes += block->buffer.capacity();
    return bytes;
  }

 private:
  using Place = std::pair<const Sstable*, uint32_t>;
  std::vector<Place> places_;  // Identifies the blocks in use, which are the first ones of `blocks_`.
  std::vector<std::unique_ptr<BlockAhead>> blocks_;
  size_t last_ = 0;  // The block that find() has found last.
};

}  // namespace cairn::storage
