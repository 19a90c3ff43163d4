// Looks up the previous versions of newly written rows, so that TabletCensus can correct its counts. Internal to
// storage/.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "storage/census/row_class.h"
#include "storage/version/cursors.h"
#include "storage/version/version.h"

namespace cairn::storage {

RowSum row_sum_with_size_only(std::string_view key, size_t value_bytes);
// Returns what a row adds to the sum of its tablet. `has_weight` is null if the tablet does not weigh its rows.
RowSum row_count_and_size_contribution(const RowClass& row, RowFilter has_weight, std::string_view key,
                                       std::string_view value);

// A prefix deleted in the mutable memtable. The size of the older rows under it must still be subtracted, except for
// those that this memtable had already overwritten or deleted.
struct UnweighedPrefix {
  std::string prefix;
  std::vector<std::string> hidden_rows = {};  // Their keys are sorted.
  PrefixTombstones hidden_prefixes = {};
};

// The keys are looked up in their order, so each block is read once.
// Thread safety: it is made on the loop, and then works in the background.
class RowLookup {
 public:
  uint64_t number = 0;
  uint64_t memtable = 0;  // The id of the memtable that the rows were written to.
  std::string keys;       // Each key comes after its length.
  std::vector<UnweighedPrefix> prefixes;
  ReadView below;
  RowClassifier classify = nullptr;
  RowFilter has_weight = nullptr;
  bool expects_device = false;  // If true, the blocks for each batch of keys are prefetched together.
  RowSum before;
  uint64_t hidden_bytes = 0;  // The bytes of the rows that were found in SSTables, as they were written.
  bool failed = false;

  bool look_up_next_slice();  // True while more remains.

 private:
  struct HashedKey {
    std::string_view key;
    uint64_t hash;
  };
  // Reads from the device, and keeps the last block of the tables that were read most recently.
  class LastBlocks final : public BlockSource {
   public:
    Result<const Block*> load(const Sstable& table, uint32_t ordinal, BlockUse use) override;

   private:
    struct Held {
      const Sstable* table;
      uint32_t ordinal;
      std::shared_ptr<const Block> block;
    };
    std::vector<Held> held_;  // The one that was read last is at the end.
  };

  void look_up_batch();
  bool count_old_version_in_memtables(const HashedKey& wanted);  // False: no memtable knows the key.
  void prefetch_blocks(const std::vector<HashedKey>& batch) const;
  void count_old_version_in_sstables(const HashedKey& wanted);
  void add_size_of_next_deleted_row();

  std::vector<std::string_view> sorted_;  // These are views into `keys`.
  size_t next_ = 0;                       // The first of `sorted_` that is still to be looked up.
  LastBlocks blocks_;
  DiskSource source_{0};  // Reads the blocks for `cursor_`.
  RowPage page_;
  std::unique_ptr<MergeCursor> cursor_;  // Iterates over the rows under the last of `prefixes`.
};

}  // namespace cairn::storage
