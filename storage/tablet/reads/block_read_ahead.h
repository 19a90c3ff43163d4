// Prefetches the blocks that queued commands will read, so that the commands need not be suspended and run again
// (docs/design/storage.md#cold-reads).
#pragma once

#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

#include "base/executor.h"
#include "base/lazy_queue.h"
#include "base/result.h"
#include "base/types.h"

namespace cairn::storage {

class StoreImpl;
class TabletStore;
struct BlockAhead;

// The caller lists a batch of rows with start_block_read_for_row(), and close_batch_and_await_reads() waits for their
// uncached blocks. This is only an optimization: if a block is late, corrupt or outdated, the command falls back to
// Tablet::fetch(), which also reports errors.
//
// Finding a row's block costs an extra lookup. Each row that needs the disk therefore earns credit for a few more
// lookups, and a store whose rows are all cached makes none.
//
// Invariant: the `done` of a batch runs once, after kPatience at the latest, unless the store ends before.
// Thread safety: event loop only.
class BlockReadAhead {
 public:
  static constexpr Duration kPatience = 20 * kMillisecond;
  static constexpr uint64_t kBytesMax = 4U << 20U;  // The blocks of all batches together have at most this many bytes.

  explicit BlockReadAhead(StoreImpl& store);
  BlockReadAhead(const BlockReadAhead&) = delete;
  BlockReadAhead& operator=(const BlockReadAhead&) = delete;
  ~BlockReadAhead();
  // Null: the store is not one that TabletStore::open() has made.
  static BlockReadAhead* from_store(TabletStore& store);

  // Whether start_block_read_for_row() is worth calling. It is not without credit, or while reads of a timed-out batch
  // are still pending.
  bool is_worthwhile() const { return credit_ > 0 && overdue_ == 0; }
  void note_cold_row();  // A lookup has needed the device.
  void start_block_read_for_row(RangeId range, std::string_view row_key, uint64_t hash);
  // Closes the batch, and calls `done` when its blocks are read. They are visible to lookups only during `done`.
  // Returns false, without calling `done`, if nothing needs to be read.
  bool close_batch_and_await_reads(Task done);

 private:
  struct Batch;
  class Finder;
  // A batch and its reuse count, which detects that it was recycled.
  using Wait = std::pair<std::shared_ptr<Batch>, uint64_t>;

  static bool is_awaited(const Wait& wait);
  void verify_block_and_advance_batch(const std::shared_ptr<Batch>& batch, BlockAhead& block,
                                      const Result<size_t>& got);
  void run_callback_with_blocks(Batch& batch);
  void return_batch_to_pool(const std::shared_ptr<Batch>& batch);
  void complete_timed_out_batches();

  StoreImpl& store_;
  int credit_ = 0;  // How many more start_block_read_for_row() calls may find nothing to read before prefetching stops.
  std::shared_ptr<Batch> open_;
  std::vector<std::shared_ptr<Batch>> spare_;
  LazyQueue<Wait> awaited_;  // The oldest comes first.
  uint64_t bytes_ = 0, spare_bytes_ = 0;
  size_t overdue_ = 0;
  bool watches_ = false;
};

}  // namespace cairn::storage
