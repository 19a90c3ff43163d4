#include "storage/tablet/row_fetch.h"

#include <algorithm>

#include "base/checksum.h"
#include "storage/io/async_reader.h"

namespace cairn::storage {
namespace {
constexpr int kLooksMax = 16;  // then a pinned version is searched in the background: this one changes all the time
}

RowFetch::RowFetch(const std::shared_ptr<TabletReads>& tablet, FetchRequest request,
                   std::move_only_function<void(Result<FetchResult>)> done)
    : tablet_(tablet), store_(tablet->store().alive()), request_(std::move(request)), done_(std::move(done)) {}

void RowFetch::start() { look(false); }

void RowFetch::look(bool may_answer) {
  if (store_.expired()) return;
  const auto tablet = tablet_.lock();
  if (!tablet) return fail({ErrorCode::kUnavailable, "the tablet was dropped"});
  if (const auto unfit = tablet->unfit()) return fail(*unfit);
  missing_.clear();
  unpacked_.clear();
  Source source(tablet->store().cache(), *this);
  FetchResult result;
  RunsProbed probed;
  uint64_t reads = 0;
  result.rows.reserve(request_.rows.size());
  for (const std::string& key : request_.rows) {
    const Lookup found = tablet->look_up(key, hash64(key), source, probed, reads);
    const bool there = found.state == Lookup::State::kFound;
    result.rows.push_back(there ? std::optional<std::string>(found.value) : std::nullopt);
  }
  StoreImpl& store = tablet->store();
  if (missing_.empty() && !may_answer) return store.env().loop->post([self = shared_from_this()] { self->look(true); });
  if (missing_.empty()) {
    tablet->count_reads(reads, probed);
    // The caller usually looks the rows up again at once, and the block cache need not have taken their blocks.
    const FetchedBlocks* before = store.block_reads().lend(&held_);
    std::exchange(done_, nullptr)(std::move(result));
    if (!store_.expired()) store.block_reads().lend(before);
    return;
  }
  if (++looks_ > kLooksMax) return tablet->fetch_pinned(std::move(request_), std::move(done_));
  for (const Place& place : missing_) {
    const auto [at, fresh] = held_.try_emplace(place);
    if (!fresh) continue;
    at->second.version = tablet->version();
    at->second.life = tablet->life();
    read(store, place, at->second);
  }
}

void RowFetch::read(StoreImpl& store, const Place& place, FetchedBlock& held) {
  BlockReads& reads = store.block_reads();
  const BlockHandle handle = place.first->handle(place.second);
  const BlockReads::Way way = reads.way_to(*place.first, handle, store.mutable_metrics());
  if (!way.file) return read_again(place);
  reads.ahead().note_cold_row();
  held.file = way.file;
  const std::span<char> into = way.aligned_in(held.buffer);
  ++reading_;
  way.reader->read(*held.file, handle.offset - way.begin, into,
                   [self = shared_from_this(), place, into, begin = way.begin](Result<size_t> got) {
                     self->was_read(place, into, begin, std::move(got));
                   });
}

void RowFetch::was_read(const Place& place, std::span<const char> into, size_t begin, Result<size_t> got) {
  --reading_;
  if (failed_ || store_.expired()) return;
  const auto tablet = tablet_.lock();
  if (!tablet) return fail({ErrorCode::kUnavailable, "the tablet was dropped"});
  held_.at(place).file.reset();
  if (!got) return take(place, got.error());
  const std::string_view stored = std::string_view(into.data(), *got).substr(std::min(begin, *got));
  const auto checked = place.first->check(place.second, stored.substr(0, place.first->stored_bytes(place.second)));
  auto block = checked ? place.first->unpack(*checked, tablet->store().cache().memory())
                       : Result<std::shared_ptr<const Block>>(checked.error());
  if (!block && block.error().code == ErrorCode::kCorruption) return read_again(place);
  take(place, std::move(block), *checked);
}

// A background thread opens a file that is closed. It reads a damaged block from the device itself, because it may be
// only memory that is damaged.
void RowFetch::read_again(const Place& place) {
  const auto tablet = tablet_.lock();
  ++reading_;
  const auto& env = tablet->store().env();
  env.background->submit(JobPriority::kHigh, [self = shared_from_this(), place, loop = env.loop] {
    auto block = std::make_shared<Result<std::shared_ptr<const Block>>>(place.first->read_block(place.second));
    loop->post([self, place, block] {
      --self->reading_;
      if (!self->failed_ && !self->store_.expired()) self->take(place, std::move(*block));
    });
    return false;
  });
}

void RowFetch::take(const Place& place, Result<std::shared_ptr<const Block>> block,
                    const std::optional<StoredBlock>& stored) {
  const auto tablet = tablet_.lock();
  if (!tablet) return fail({ErrorCode::kUnavailable, "the tablet was dropped"});
  FetchedBlock& held = held_.at(place);
  if (!block) {
    if (held.life == tablet->life()) tablet->report_corruption(block.error());
    return fail(block.error());
  }
  held.block = std::move(*block);
  if (held.life == tablet->life()) {
    BlockCache& cache = tablet->store().cache();
    if (stored) {
      cache.offer(place.first->cached(), place.second, held.block, *stored);
    } else {
      cache.offer(place.first->cached(), place.second, held.block);
    }
  }
  std::string().swap(held.buffer);
  if (reading_ == 0) look(true);
}

void RowFetch::fail(const Error& error) {
  failed_ = true;
  if (done_) std::exchange(done_, nullptr)(error);
}

Result<const Block*> RowFetch::Source::load(const Sstable& table, uint32_t ordinal, BlockUse use) {
  if (const Block* block = cache_.find(*table.cached(), ordinal, use)) return block;
  const auto held = fetch_.held_.find({&table, ordinal});
  if (held != fetch_.held_.end() && held->second.block) return held->second.block.get();
  if (const PackedBlock* packed = cache_.find_packed(*table.cached(), ordinal, use)) {
    if (auto block = table.unpack(packed->stored(), cache_.memory()))
      return (fetch_.unpacked_[{&table, ordinal}] = std::move(*block)).get();
    cache_.forget(*table.cached(), ordinal);
  }
  fetch_.missing_.emplace_back(&table, ordinal);
  return nullptr;
}

}  // namespace cairn::storage
