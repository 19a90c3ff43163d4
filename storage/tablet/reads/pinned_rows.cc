#include "storage/tablet/reads/pinned_rows.h"

#include <algorithm>

#include "base/checksum.h"
#include "base/steps.h"
#include "storage/tablet/tablet_impl.h"
#include "storage/version/cursors.h"

namespace cairn::storage {
namespace {
// pin() copies at most this much of the mutable memtable. If more is needed, it seals the memtable instead.
constexpr uint64_t kPinnedRowsMax = 2048;
constexpr uint64_t kPinnedBytesMax = 1u << 20;

std::shared_ptr<const Memtable> copy_memtable_under_prefixes(const Memtable& table,
                                                             std::span<const std::string> prefixes) {
  if (table.unsorted() > kPinnedRowsMax || table.prefixes().size() > kPinnedRowsMax) return nullptr;
  auto copy = std::make_shared<Memtable>(table.id());
  std::vector<PrefixTombstone> deleted = table.prefixes().list();
  for (const PrefixTombstone& one : deleted) copy->remove_prefix(one.prefix, one.sequence, one.time_ms);
  MemtableCursor cursor(table);
  for (const std::string& prefix : prefixes) {
    for (auto at = cursor.seek(prefix); at == CursorState::kRow && cursor.row().key.starts_with(prefix);
         at = cursor.next()) {
      const Row& row = cursor.row();
      if (copy->rows() == kPinnedRowsMax || copy->bytes() + row.value.size() > kPinnedBytesMax) return nullptr;
      if (row.kind == OpKind::kPut) {
        copy->put(row.key, hash64(row.key), row.value, row.sequence, row.time_ms);
      } else {
        copy->remove(row.key, hash64(row.key), row.sequence, row.time_ms);
      }
    }
  }
  copy->seal();
  return copy;
}
}  // namespace

std::shared_ptr<PinnedRows> TabletImpl::pin(std::span<const std::string> prefixes) {
  auto newest = copy_memtable_under_prefixes(*mutable_, prefixes);
  if (!newest) flush();
  ReadView pinned = sealed_view();
  if (newest) pinned.memtables.insert(pinned.memtables.begin(), std::move(newest));
  EmptyStretches empty;
  for (const std::string& prefix : prefixes) empty_stretches_.copy_under(prefix, empty);
  BorrowedBlocks borrowed(store_.cache(), *pinned.version, prefixes);
  return std::make_shared<PinnedRows>(std::move(pinned), std::move(empty), life_, unfit(), std::move(borrowed));
}

void TabletImpl::report(const PinnedRows& rows) {
  if (const auto& error = rows.error(); error && rows.life() == life_) report_corruption(*error);
}

Result<const Block*> PinnedRows::load(const Sstable& table, uint32_t ordinal, BlockUse use) {
  if (const Block* block = borrowed_.find(table, ordinal)) return block;
  if (use == BlockUse::kScan) return disk_.load(table, ordinal, use);
  auto* found =
      std::ranges::find_if(recent_, [&](const RecentBlock& b) { return b.table == &table && b.ordinal == ordinal; });
  if (found == recent_.end()) {
    CAIRN_TRY(const Block* block, disk_.load(table, ordinal, use));
    if (block->bytes() > kPinnedBytesMax) return block;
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
