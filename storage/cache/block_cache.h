// Recently used data blocks of a shard.
#pragma once

#include <list>
#include <memory>
#include <string>
#include <utility>

#include "storage/cache/ghost_queue.h"
#include "storage/cache/table_blocks.h"

namespace cairn::storage {

enum class BlockUse : uint8_t { kPoint, kScan };
// Of a block in the cache. Packed: as it is stored, its checksum checked when it came.
enum class BlockForm : uint8_t { kNone, kPacked, kUnpacked };

// Two queues and a memory of what left the small one (S3-FIFO: Yang, Zhang, Qiu, Yue, Rashmi, "FIFO queues are all you
// need for cache eviction", SOSP 2023): new blocks enter the small queue; what was used there again moves on to the
// main queue, and so does what comes back soon after it was evicted. What only a scan reads never gets beyond the small
// queue. Of point reads, a full cache takes only what it remembers: what is read once is not worth the block that would
// go for it, nor the copying.
//
// While there is room, blocks are held unpacked. A full cache takes packed ones, and has unpacked only what is used
// clearly more often than what has to go next (UseWorth): each queue has a part for either form, and the older of the
// two oldest has its turn. An unpacked block that is not used that often is packed again before anything is given up,
// once as many others came as the cache holds; a packed one is unpacked for good when it was used that often and the
// oldest one was not used at all.
//
// Bounded by bytes, of all that is taken for them. Thread safety: the owner's loop. An unpacked block that was handed
// out stays alive as long as its holder wants, in the cache or not; a packed one until the next call that is not const.
class BlockCache {
 public:
  explicit BlockCache(uint64_t bytes_max);
  BlockCache(const BlockCache&) = delete;
  BlockCache& operator=(const BlockCache&) = delete;
  ~BlockCache();
  // Evicts at once what no longer fits. Requires: `bytes_max` is at most that of the constructor.
  void set_capacity(uint64_t bytes_max);
  uint64_t capacity() const { return bytes_max_; }

  // An unpacked block; null: it is not there in this form. Valid until the next insert() or forget().
  const Block* find(const TableBlocks& table, uint32_t ordinal, BlockUse use) {
    TableBlocks::Slot* const slot = own(table).find(ordinal);
    const Block* const block = slot != nullptr ? slot->block() : nullptr;
    if (block != nullptr && use == BlockUse::kPoint) count_use(*slot);
    return block;
  }
  // A packed one, likewise.
  const PackedBlock* find_packed(const TableBlocks& table, uint32_t ordinal, BlockUse use) {
    TableBlocks::Slot* const slot = own(table).find(ordinal);
    const PackedBlock* const block = slot != nullptr ? slot->packed() : nullptr;
    if (block != nullptr && use == BlockUse::kPoint) count_use(*slot);
    return block;
  }
  // Of a block that was found packed: shall it be unpacked for good, by unpacked()?
  bool unpacks(const TableBlocks& table, uint32_t ordinal);
  // Of a block that a point read did not find: in which form is it to be inserted once it was read? There is room, or
  // it passed by not long ago.
  BlockForm wants(const TableBlocks& table, uint32_t ordinal) const {
    if (!full_) return BlockForm::kUnpacked;
    return returns(table, ordinal) || give_way() != nullptr ? BlockForm::kPacked : BlockForm::kNone;
  }
  bool full() const { return full_; }  // else it takes whatever comes, unpacked
  // A block that was not found was read.
  void was_read(bool from_device) { worth_.was_read(from_device); }
  // One that a point read brought: inserts it if it is wanted.
  void offer(const std::shared_ptr<TableBlocks>& table, uint32_t ordinal, std::shared_ptr<const Block> block);
  void offer(const std::shared_ptr<TableBlocks>& table, uint32_t ordinal, std::shared_ptr<const Block> block,
             const StoredBlock& stored);
  // It was read and not inserted.
  void passed_by(const TableBlocks& table, uint32_t ordinal) {
    if (own(table).find(ordinal) == nullptr) add_ghost(own(table), ordinal);
  }
  void insert(const std::shared_ptr<TableBlocks>& table, uint32_t ordinal, std::shared_ptr<const Block> block,
              BlockUse use);
  void insert(const std::shared_ptr<TableBlocks>& table, uint32_t ordinal, const StoredBlock& block, BlockUse use);
  // `block` takes the place of its packed form. No others may have been inserted since that was found.
  void unpacked(const std::shared_ptr<TableBlocks>& table, uint32_t ordinal, std::shared_ptr<const Block> block);
  // Lets go of the blocks of a table that nobody will ask for, from the block `from` on, in parts: at most so many
  // looked at, and so many of them let go of. Moves `from` on. True: that was the last part.
  bool forget_some(TableBlocks& table, uint32_t& from, uint32_t looks, uint32_t blocks);
  void forget(TableBlocks& table, uint32_t ordinal);  // of one, if it is there
  // Where to unpack blocks that it will be given.
  BlockMemory& memory() { return memory_; }
  uint64_t bytes() const { return packed_bytes() + unpacked_bytes() + slot_bytes_ + ghosts_.claimed_bytes(blocks()); }
  uint64_t packed_bytes() const { return small_packed_.bytes() + main_packed_.bytes(); }
  uint64_t unpacked_bytes() const { return small_bytes_ + main_bytes_; }
  uint64_t room() const { return full_ || bytes() > bytes_kept_ ? 0 : bytes_kept_ - bytes(); }
  uint64_t evictions() const { return evictions_; }

 private:
  using Queue = std::list<CachedBlock>;
  static constexpr uint64_t kSmallShare = 10;        // the small queue has a tenth of the bytes
  static constexpr size_t kRepackBytes = 16u << 10;  // larger blocks are not packed again: the loop waits for that
  static constexpr int kRepacksMax = 8;              // for one that comes
  static constexpr int kLooksMax = 512;              // likewise: what comes next then goes although it was used
  static constexpr int kLooksForIdle = 4;

  // Whether a block is in memory is no part of what a table is.
  static TableBlocks& own(const TableBlocks& table) { return const_cast<TableBlocks&>(table); }
  TableBlocks::Slot& add_slot(TableBlocks& table, uint32_t ordinal);
  void remove_slot(TableBlocks& table, uint32_t ordinal, bool leaves_ghost);
  void count_use(TableBlocks::Slot& slot) {
    const uint32_t uses = slot.uses(), counted = worth_.counted(uses);
    if (counted != uses) slot.set_uses(counted);
  }
  size_t blocks() const { return small_.size() + main_.size() + small_packed_.size() + main_packed_.size(); }
  // As many others passed by since as the cache holds: it would have been used there.
  bool returns(const TableBlocks& table, uint32_t ordinal) const {
    return table.number_ != 0 && ghosts_.has(ghost_of(table, ordinal), blocks());
  }
  static uint64_t ghost_of(const TableBlocks& table, uint32_t ordinal) {
    return uint64_t{table.number_} << 32 | ordinal;
  }
  void add_ghost(TableBlocks& table, uint32_t ordinal);
  // The queue whose oldest unpacked block had its time and is not worth its form; null: there is none.
  Queue* give_way() const;
  bool idle_at_end();
  void make_room();
  void evict_unpacked(Queue& queue, int& repacks, bool hurry);
  void evict_packed(PackedQueue& queue, bool hurry);
  void hold(const std::shared_ptr<TableBlocks>& table, uint32_t ordinal, std::shared_ptr<const Block> block,
            bool to_main, bool scanned);
  void hold(TableBlocks& table, uint32_t ordinal, const StoredBlock& block, bool to_main);
  void to_main_end(Queue& queue);
  void again_to_main(PackedBlock* block);
  void repack(Queue& queue);
  void drop(Queue& queue, Queue::iterator place, bool leaves_ghost = false);
  void drop(PackedBlock* block, bool leaves_ghost = false);
  uint64_t& bytes_of(const Queue& queue) { return &queue == &main_ ? main_bytes_ : small_bytes_; }

  uint64_t bytes_max_, bytes_kept_;
  BlockMemory memory_;
  UseWorth worth_;
  Queue small_, main_;  // unpacked, oldest first
  uint64_t small_bytes_ = 0, main_bytes_ = 0;
  PackedQueue small_packed_, main_packed_;
  bool full_ = false;
  uint32_t order_ = 0;  // The number of the block that came last, or was looked at and stayed.
  GhostQueue ghosts_;   // It has the blocks that were not inserted, or left the small queue unused.
  uint32_t tables_numbered_ = 0;
  uint64_t slot_bytes_ = 0;  // The memory of all TableBlocks.
  uint64_t evictions_ = 0;
  std::string scratch_;
};

}  // namespace cairn::storage
