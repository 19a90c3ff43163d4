#include "storage/tablet/reads/row_fetch.h"

#include <algorithm>

#include "base/assert.h"
#include "base/checksum.h"
#include "storage/io/async_reader.h"

namespace cairn::storage {
namespace {
constexpr int kLooksMax = 16;  // then a pinned version is searched in the background: this one changes all the time
// Each look scans the pages from their start, on the event loop. The bytes bound both what is read and the answer.
constexpr size_t kShortPagesMax = 4;
constexpr uint64_t kShortPageSteps = 1024, kShortPagesBytes = 128U << 10;
}  // namespace

bool RowFetch::takes(const FetchRequest& request, const RowFamilies& families) {
  const auto within_group = [&](const RowPage& page) { return !families.group_of(page.prefix).empty(); };
  return !request.visit && request.rows.size() <= kRowsMax && request.prefixes.size() <= kShortPagesMax &&
         std::ranges::all_of(request.prefixes, within_group);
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
  if (!look_at_pages(*tablet, result)) return tablet->fetch_pinned(std::move(request_), std::move(done_));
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
  for (const Missing& missing : missing_) read(*tablet, missing);
  CAIRN_ASSERT_MSG(reading_ > 0, "a block is missing, and nobody reads it");
}

bool RowFetch::look_at_pages(TabletReads& tablet, FetchResult& result) {
  const uint64_t steps_max = std::min(kShortPageSteps, tablet.store().options().scan_steps_max);
  uint64_t bytes = 0;
  for (const RowPage& page : request_.prefixes) {
    auto& rows = result.prefixes.emplace_back();
    const size_t missing_before = missing_.size();
    Source source(tablet.store().cache(), *this, &page);
    const bool whole = tablet.scan_from(source, page, steps_max, [&](std::string_view key, std::string_view value) {
      bytes += key.size() + value.size();
      if (bytes > kShortPagesBytes) return false;
      rows.emplace_back(key, value);
      return true;
    });
    has_long_page_ |= std::max(bytes, page_bytes_) > kShortPagesBytes;
    if (has_long_page_ || (!whole && missing_.size() == missing_before)) return false;
  }
  return true;
}

void RowFetch::read(TabletReads& tablet, const Missing& missing) {
  const auto& [table, extent, for_page] = missing;
  const size_t held_before = held_.size();
  for (uint32_t ordinal = extent.first; ordinal < extent.end; ++ordinal)
    held_.try_emplace({table, ordinal}, FetchedBlock{tablet.version(), tablet.life(), nullptr});
  if (held_.size() == held_before) return;  // Another read brings them.
  BlockReads& reads = tablet.store().block_reads();
  const BlockReads::ReadPlan way = reads.plan_read(*table, extent.stored, tablet.store().mutable_metrics(), for_page);
  if (!way.file) {
    for (uint32_t ordinal = extent.first; ordinal < extent.end; ++ordinal) read_again({table, ordinal});
    return;
  }
  if (!for_page) reads.ahead().note_cold_row();
  auto buffer = std::make_unique<std::string>();
  const std::span<char> into = way.aligned_in(*buffer);
  ++reading_;
  // The callback keeps the buffer alive and the file open.
  way.reader->read(*way.file, extent.stored.offset - way.begin, into,
                   [self = shared_from_this(), missing, into, begin = way.begin, file = way.file,
                    buffer = std::move(buffer)](const Result<size_t>& got) mutable {
                     file.reset();
                     if (!got) return self->was_read(missing, got.error());
                     self->was_read(missing, std::string_view(into.data(), *got).substr(std::min(begin, *got)));
                   });
}

void RowFetch::was_read(const Missing& missing, const Result<std::string_view>& bytes) {
  if (failed_ || store_.expired()) return;
  const auto tablet = tablet_.lock();
  if (!tablet) return fail({ErrorCode::kUnavailable, "the tablet was dropped"});
  const Sstable& table = *missing.table;
  if (!bytes) return take({&table, missing.extent.first}, bytes.error());
  std::string_view rest = *bytes;
  const bool is_one_block = missing.extent.end == missing.extent.first + 1;  // Its size needs no search in the index.
  for (uint32_t ordinal = missing.extent.first; ordinal < missing.extent.end; ++ordinal) {
    const std::string_view stored =
        rest.substr(0, is_one_block ? missing.extent.stored.size : table.stored_bytes(ordinal));
    rest.remove_prefix(stored.size());
    const auto checked = table.check(ordinal, stored);
    if (auto block = checked ? table.unpack(*checked, tablet->store().cache().memory()).value_or(nullptr) : nullptr) {
      take({&table, ordinal}, std::move(block), *checked);
    } else {
      read_again({&table, ordinal});
    }
  }
  end_read();
}

void RowFetch::end_read() {
  if (--reading_ == 0 && !failed_) look(true);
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
      if (!self->failed_ && !self->store_.expired()) self->take(place, std::move(*block));
      self->end_read();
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
    if (request_.is_read_ahead) {
      cache.insert(place.first->cached(), place.second, held.block, BlockUse::kPoint);
    } else if (stored) {
      cache.offer(place.first->cached(), place.second, held.block, *stored);
    } else {
      cache.offer(place.first->cached(), place.second, held.block);
    }
  }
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
  BlockExtent extent(table, ordinal);
  if (page_ != nullptr) {
    fetch_.has_long_page_ |= !extent.extend_for(*page_, table, cache_);
    fetch_.page_bytes_ += extent.stored.size;
  }
  fetch_.missing_.push_back({&table, extent, page_ != nullptr});
  return nullptr;
}

}  // namespace cairn::storage
