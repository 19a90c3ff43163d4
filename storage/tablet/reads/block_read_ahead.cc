#include "storage/tablet/reads/block_read_ahead.h"

#include <algorithm>

#include "base/assert.h"
#include "storage/tablet/tablet_impl.h"
#include "storage/version/blocks_ahead.h"

namespace cairn::storage {
namespace {
// A block that is read ahead saves about as much as four lookups cost. A probe of the page cache costs about eight.
constexpr int kCreditOfColdRow = 4, kCostOfProbe = 8, kCreditMax = 256;
constexpr uint64_t kSpareBytesMax = 1U << 20U;
constexpr size_t kSpareBatchesMax = 64;
}  // namespace

// Pending reads share ownership of their batch, so their buffers stay valid even if the store is destroyed.
struct BlockReadAhead::Batch {
  explicit Batch(std::weak_ptr<StoreImpl*> owner) : store(std::move(owner)) {}
  std::weak_ptr<StoreImpl*> store;
  BlocksAhead blocks;
  size_t reading = 0;
  uint64_t use = 0;  // Incremented each time the batch is reused.
  Instant due = 0;
  Task done;  // Null: it has run.
};

// Ends a lookup at its first block, and notes that block if only the device has it.
class BlockReadAhead::Finder final : public BlockSource {
 public:
  explicit Finder(StoreImpl& store) : store_(store) {}
  Result<const Block*> load(const Sstable& table, uint32_t ordinal, BlockUse /*use*/) override {
    BlockCache& cache = store_.cache();
    if (cache.find(*table.cached(), ordinal, BlockUse::kScan) == nullptr &&
        cache.find_packed(*table.cached(), ordinal, BlockUse::kScan) == nullptr)
      missing_ = {&table, ordinal};
    return nullptr;
  }
  bool counts_as_read() const override { return false; }
  BlockPlace missing() const { return missing_; }  // The table is null if no block is missing.

 private:
  StoreImpl& store_;
  BlockPlace missing_;
};

BlockReadAhead::BlockReadAhead(StoreImpl& store) : store_(store) {}
BlockReadAhead::~BlockReadAhead() = default;

BlockReadAhead* BlockReadAhead::from_store(TabletStore& store) {
  auto* own = dynamic_cast<StoreImpl*>(&store);
  return own != nullptr ? &own->block_reads().ahead() : nullptr;
}

void BlockReadAhead::note_cold_row() { credit_ = std::min(credit_ + kCreditOfColdRow, kCreditMax); }

void BlockReadAhead::start_block_read_for_row(RangeId range, std::string_view row_key, uint64_t hash) {
  --credit_;
  TabletReads* const tablet = store_.find_impl(range);
  if (tablet == nullptr) return;
  Finder finder(store_);
  RunsProbed probed;
  uint64_t reads = 0;
  (void)tablet->look_up(row_key, hash, finder, probed, reads);
  const auto [table, ordinal] = finder.missing();
  if (table == nullptr || (open_ && open_->blocks.has(*table, ordinal))) return;
  const BlockHandle handle = table->handle(ordinal);
  if (handle.size > PointReader::kStoredBytesMax || bytes_ + handle.size > kBytesMax) return;
  BlockReads& device = store_.block_reads();
  const auto probe = device.source(store_.cache(), store_.mutable_metrics()).probe(*table, ordinal);
  if (!probe || *probe != nullptr) {
    credit_ -= kCostOfProbe;
    return;
  }
  BlockReads::ReadPlan plan = device.plan_read(*table, handle, store_.mutable_metrics());
  if (!plan.file) return;
  if (!open_ && spare_.empty()) open_ = std::make_shared<Batch>(store_.alive());
  if (!open_) {
    open_ = std::move(spare_.back());
    spare_.pop_back();
    spare_bytes_ -= open_->blocks.buffer_bytes();
  }
  ++credit_;
  note_cold_row();
  store_.mutable_metrics().blocks_read_ahead.add_owned();
  BlockAhead& block = open_->blocks.add(*table, ordinal);
  block.version = tablet->version();
  block.size = handle.size;
  block.begin = plan.begin;
  block.bytes = plan.aligned_in(block.buffer);
  block.file = std::move(plan.file);
  bytes_ += block.size;
  ++open_->reading;
  plan.reader->read(*block.file, handle.offset - plan.begin, block.bytes,
                    [this, batch = open_, &block](const Result<size_t>& got) {
                      if (!batch->store.expired()) verify_block_and_advance_batch(batch, block, got);
                    });
}

bool BlockReadAhead::close_batch_and_await_reads(Task done) {
  if (!open_) return false;
  CAIRN_ASSERT_MSG(open_->reading > 0, "no read ends inside the call that has begun it");
  open_->done = std::move(done);
  open_->due = store_.env().clock->now() + kPatience;
  const uint64_t use = ++open_->use;
  while (!awaited_.empty() && !is_awaited(awaited_.front())) awaited_.pop_front();
  awaited_.emplace_back(std::move(open_), use);
  if (!watches_) complete_timed_out_batches();
  return true;
}

void BlockReadAhead::verify_block_and_advance_batch(const std::shared_ptr<Batch>& batch, BlockAhead& block,
                                                    const Result<size_t>& got) {
  block.file.reset();
  if (got && *got >= block.begin + block.size) {
    const auto checked = block.table->check(block.ordinal, {block.bytes.data() + block.begin, block.size});
    if (checked) block.stored = *checked;
  }
  CAIRN_ASSERT(batch->reading > 0);
  if (--batch->reading > 0) return;
  if (batch->done) {
    run_callback_with_blocks(*batch);
    if (batch->store.expired()) return;
  } else {
    --overdue_;
  }
  return_batch_to_pool(batch);
}

void BlockReadAhead::run_callback_with_blocks(Batch& batch) {
  BlocksAhead* const before = store_.block_reads().lend(&batch.blocks);
  std::exchange(batch.done, nullptr)();
  if (!batch.store.expired()) store_.block_reads().lend(before);
}

void BlockReadAhead::return_batch_to_pool(const std::shared_ptr<Batch>& batch) {
  bytes_ -= batch->blocks.stored_bytes();
  batch->blocks.clear();
  const uint64_t buffer_bytes = batch->blocks.buffer_bytes();
  if (spare_.size() == kSpareBatchesMax || spare_bytes_ + buffer_bytes > kSpareBytesMax) return;
  spare_bytes_ += buffer_bytes;
  spare_.push_back(batch);
}

bool BlockReadAhead::is_awaited(const Wait& wait) { return wait.first->use == wait.second && wait.first->done; }

// One timer serves all batches. A batch that times out continues with the blocks that have arrived.
void BlockReadAhead::complete_timed_out_batches() {
  const auto alive = store_.alive();
  const Instant now = store_.env().clock->now();
  watches_ = true;
  while (!awaited_.empty() && (!is_awaited(awaited_.front()) || awaited_.front().first->due <= now)) {
    const Wait wait = std::move(awaited_.front());
    awaited_.pop_front();
    if (!is_awaited(wait)) continue;
    ++overdue_;
    run_callback_with_blocks(*wait.first);
    if (alive.expired()) return;
  }
  watches_ = !awaited_.empty();
  if (!watches_) return;
  store_.env().loop->run_after(awaited_.front().first->due - now, [this, alive] {
    if (!alive.expired()) complete_timed_out_batches();
  });
}

}  // namespace cairn::storage
