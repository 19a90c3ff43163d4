#include "storage/tablet/reads/pinned_rows.h"

#include <algorithm>

#include "base/checksum.h"
#include "base/steps.h"
#include "storage/tablet/tablet_impl.h"
#include "storage/version/cursors.h"

namespace cairn::storage {
namespace {
// pin() shares the rows of the mutable memtable. It seals the memtable instead if the loop would have to list, sort or
// copy more than this.
constexpr uint64_t kSharedRowsMax = 65'536, kRowsToSortMax = 8192, kDeletedPrefixesMax = 2048;
constexpr uint64_t kRecentBlockBytesMax = 1U << 20U;
}  // namespace

std::shared_ptr<PinnedRows> TabletImpl::pin(std::span<const std::string> prefixes) {
  const bool is_quick = mutable_->unsorted() <= kRowsToSortMax && mutable_->prefixes().size() <= kDeletedPrefixesMax;
  auto newest = is_quick ? Memtable::snapshot(mutable_, prefixes, kSharedRowsMax) : nullptr;
  if (!newest) flush();
  ReadView pinned = sealed_view();
  if (newest) pinned.memtables.insert(pinned.memtables.begin(), std::move(newest));
  EmptyStretches empty;
  for (const std::string& prefix : prefixes) empty_stretches_.copy_under(prefix, empty);
  BorrowedBlocks borrowed(store_.cache(), *pinned.version, prefixes);
  return std::make_shared<PinnedRows>(std::move(pinned), std::move(empty), life_, unfit(), std::move(borrowed));
}

// Without the blocks in the cache, a key that only long commands use would come from the disk every time.
void TabletImpl::report(PinnedRows& rows) {
  std::vector<DiskSource::Loaded> blocks = rows.take_loaded_blocks();
  if (rows.life() != life_) return;
  if (const auto& error = rows.error()) return report_corruption(*error);
  if (&rows.version() != version_.get()) return;  // The cache may have been told to forget their tables.
  for (auto& [table, ordinal, use, block] : blocks) store_.bring_to_cache(std::move(table), ordinal, std::move(block));
}

Result<const Block*> PinnedRows::load_from_disk(const Sstable& table, uint32_t ordinal, BlockUse use) {
  CAIRN_TRY(const Block* block, disk_.load(table, ordinal, use));
  if (borrowed_.try_to_reserve(block->bytes()))
    loaded_.push_back({table.cached(), ordinal, use, block->shared_from_this()});
  return block;
}

Result<const Block*> PinnedRows::load(const Sstable& table, uint32_t ordinal, BlockUse use) {
  if (const Block* block = borrowed_.find(table, ordinal)) return block;
  if (use == BlockUse::kScan) return load_from_disk(table, ordinal, use);
  auto* found =
      std::ranges::find_if(recent_, [&](const RecentBlock& b) { return b.table == &table && b.ordinal == ordinal; });
  if (found == recent_.end()) {
    CAIRN_TRY(const Block* block, load_from_disk(table, ordinal, use));
    if (block->bytes() > kRecentBlockBytesMax) return block;
    *--found = {&table, ordinal, block->shared_from_this()};
  }
  std::rotate(recent_.begin(), found, found + 1);
  return recent_.front().block.get();
}

std::optional<std::string> PinnedRows::get(std::string_view key) {
  count_step();
  if (error_) return std::nullopt;
  const uint64_t hash = hash64(key);
  uint64_t covered = 0;
  for (const auto& table : view_.memtables) {
    std::string_view value;
    const MemtableAnswer answer = find_in_memtable(*table, key, hash, covered, value);
    if (answer == MemtableAnswer::kFound) return std::string(value);
    if (answer == MemtableAnswer::kGone) return std::nullopt;
  }
  RunsProbed probed;
  const FoundRow found = find_in_runs(*view_.version, view_.clear_sequence, key, hash, covered, *this, probed);
  error_ = found.error;
  return found.state == Lookup::State::kFound ? std::optional(std::string(found.value)) : std::nullopt;
}

void PinnedRows::scan(const RowPage& page, const std::function<bool(std::string_view, std::string_view)>& visit) {
  if (error_) return;
  StretchFinder finder(empty_, StretchFinder::Sees::kAll);
  const auto cursor = merge_view(view_, *this, page);
  cursor->stay_within(page);
  cursor->leap_with(finder);
  CursorState state = CursorState::kEnd;
  visit_page(*cursor, page, ~uint64_t{0}, visit, state);
  if (state == CursorState::kFailed) error_ = cursor->error();
  if (!shows_all_rows(*view_.version, page)) return;
  for (Stretch& stretch : finder.take_found()) empty_.add(std::move(stretch));
}

}  // namespace cairn::storage
