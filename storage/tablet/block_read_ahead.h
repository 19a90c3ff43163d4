// Reads the blocks of rows before their readers run, so that these run only once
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

// A caller names rows with add(), and start() waits for the blocks that they lack. These form a batch. All is a hint: a
// row whose block is late, damaged or outdated takes the way of Tablet::fetch(), which also reports what is wrong.
//
// A look for the blocks of a row costs a lookup, so it has to earn its keep. Each row that needs the device allows a
// few further looks, and a store whose rows are in memory makes none.
//
// Invariant: the `done` of a batch runs once, after kPatience at the latest, unless the store ends before.
// Thread safety: the loop.
class BlockReadAhead {
 public:
  static constexpr Duration kPatience = 20 * kMillisecond;
  static constexpr uint64_t kBytesMax = 4U << 20U;  // The blocks of all batches together have at most so many bytes.

  explicit BlockReadAhead(StoreImpl& store);
  BlockReadAhead(const BlockReadAhead&) = delete;
  BlockReadAhead& operator=(const BlockReadAhead&) = delete;
  ~BlockReadAhead();
  static BlockReadAhead* of(TabletStore& store);  // Null: the store is not one that TabletStore::open() has made.

  // Whether add() is worth a call. It is not while the device owes the blocks of a batch whose patience is over.
  bool pays() const { return credit_ > 0 && overdue_ == 0; }
  void note_cold_row();  // A lookup has needed the device.
  void add(RangeId range, std::string_view row_key, uint64_t hash);
  // Ends the batch. False: it lacks no block, and `done` is dropped. While `done` runs, lookups find the blocks.
  bool start(Task done);

 private:
  struct Batch;
  class Finder;
  using Wait = std::pair<std::shared_ptr<Batch>, uint64_t>;  // A batch, and the number of its use.

  static bool is_awaited(const Wait& wait);
  void was_read(const std::shared_ptr<Batch>& batch, BlockAhead& block, const Result<size_t>& got);
  void end_wait(Batch& batch);
  void recycle(const std::shared_ptr<Batch>& batch);
  void watch();

  StoreImpl& store_;
  int credit_ = 0;  // So many looks may find nothing to read.
  std::shared_ptr<Batch> open_;
  std::vector<std::shared_ptr<Batch>> spare_;
  LazyQueue<Wait> awaited_;  // The oldest comes first.
  uint64_t bytes_ = 0, spare_bytes_ = 0;
  size_t overdue_ = 0;
  bool watches_ = false;
};

}  // namespace cairn::storage
