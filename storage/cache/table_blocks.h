// Which blocks of one table are in memory, by ordinal.
#pragma once

#include <cstdint>
#include <list>
#include <memory>
#include <vector>

#include "storage/cache/packed_queue.h"
#include "storage/cache/use_worth.h"
#include "storage/sstable/block.h"

namespace cairn::storage {

class TableBlocks;

// An unpacked block in the cache; see BlockCache.
struct CachedBlock {
  std::shared_ptr<TableBlocks> table;
  uint32_t ordinal = 0;
  uint32_t order = 0;
  bool in_main = false;
  bool scanned = false;  // what brought it was a scan
  uint64_t bytes = 0;
  std::shared_ptr<const Block> block;
};

// The memory of this map follows the blocks that are cached, not those that the table has. While they are few it is a
// hash table with linear probing. From a quarter of the table on it is an array, in which a lookup needs no hashing.
//
// Ownership: shared by the table and those of its blocks that are in the cache. Thread safety: the loop of the cache's
// owner; it may be destroyed on any thread.
class TableBlocks {
 public:
  explicit TableBlocks(uint32_t blocks) : blocks_(blocks) {}
  size_t memory_bytes() const {
    return slots_.size() * (sizeof(Slot) + sizeof(Place)) + ordinals_.size() * sizeof(ordinals_[0]);
  }

 private:
  friend class BlockCache;
  // What every lookup looks at is one word: a block in one of its forms and how often it was used since it was last
  // looked at (UseWorth).
  class Slot {
   public:
    const Block* block() const {
      return (word_ & (kPresent | kPacked)) == kPresent ? reinterpret_cast<const Block*>(word_ & ~kMarks) : nullptr;
    }
    PackedBlock* packed() const {
      return (word_ & (kPresent | kPacked)) == (kPresent | kPacked) ? reinterpret_cast<PackedBlock*>(word_ & ~kMarks)
                                                                    : nullptr;
    }
    bool present() const { return (word_ & kPresent) != 0; }
    void hold(const Block* block) { word_ = reinterpret_cast<uintptr_t>(block) | kPresent; }
    void hold(const PackedBlock* block) { word_ = reinterpret_cast<uintptr_t>(block) | kPresent | kPacked; }
    // Requires: present().
    uint32_t uses() const { return static_cast<uint32_t>(word_ >> kUsesAt) & UseWorth::kCountMax; }
    void set_uses(uint32_t uses) {
      word_ = (word_ & ~(uint64_t{UseWorth::kCountMax} << kUsesAt)) | uint64_t{uses} << kUsesAt;
    }

   private:
    static constexpr uint64_t kPresent = 1, kPacked = 2, kMarks = 31;
    static constexpr int kUsesAt = 2;
    static_assert((UseWorth::kCountMax << kUsesAt) < kMarks && alignof(Block) > kMarks &&
                  alignof(PackedBlock) > kMarks);
    static_assert(sizeof(uintptr_t) == sizeof(uint64_t));
    uint64_t word_ = 0;
  };
  using Place = std::list<CachedBlock>::iterator;

  // The slot of a block that is cached, or else null. It is valid until the next add() or remove().
  Slot* find(uint32_t ordinal) {
    if (cached_ == 0) return nullptr;
    Slot& slot = slots_[position_of(ordinal)];
    return slot.present() ? &slot : nullptr;
  }
  // These two require that the block is cached.
  Slot& slot(uint32_t ordinal) { return slots_[position_of(ordinal)]; }
  Place& place(uint32_t ordinal) { return places_[position_of(ordinal)]; }
  // Requires: the block is not cached. The caller puts it into the returned slot at once.
  Slot& add(uint32_t ordinal);
  void remove(uint32_t ordinal);  // Requires: the block is cached.

  bool is_array() const { return ordinals_.empty(); }
  size_t home_of(uint32_t ordinal) const { return uint64_t{ordinal * 0x9E3779B9U} * ordinals_.size() >> 32; }
  size_t next_position(size_t at) const { return at + 1 == ordinals_.size() ? 0 : at + 1; }
  // Where the block is, or the free slot that it would get.
  size_t position_of(uint32_t ordinal) const {
    if (is_array()) return ordinal;
    size_t at = home_of(ordinal);
    while (slots_[at].present() && ordinals_[at] != ordinal) at = next_position(at);
    return at;
  }
  void resize_for(uint32_t cached);

  // Invariants: `cached_` slots are present. At least an eighth of all slots are, and at most half of a hash table's.
  std::vector<Slot> slots_;
  std::vector<uint32_t> ordinals_;  // The block of each slot. An array needs none.
  uint32_t cached_ = 0;
  const uint32_t blocks_;
  std::vector<Place> places_;          // in the cache; of those that are there unpacked
  uint32_t number_ = 0;                // The cache's name for the table in its GhostQueue. 0: it has none yet.
  uint32_t packed_ = 0;                // blocks that are there packed
  std::shared_ptr<TableBlocks> self_;  // they share it, all together
};

}  // namespace cairn::storage
