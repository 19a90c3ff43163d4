#include "storage/tablet/reads/row_lookup.h"

#include <algorithm>
#include <utility>

#include "base/checksum.h"
#include "base/codec.h"

namespace cairn::storage {
namespace {
constexpr size_t kLookupSliceRows = 1024;
// Limits the run probes per step, because compactions and log segment preallocation wait for the same thread.
constexpr size_t kLookupSliceProbes = 4096;
constexpr size_t kLookupBatchKeys = 32;  // Limits the disk reads that a client's read may have to queue behind.
constexpr size_t kLastBlocksMax = 16;
}  // namespace

RowSum row_sum_with_size_only(std::string_view key, size_t value_bytes) {
  return {.bytes = static_cast<int64_t>(key.size() + value_bytes)};
}

RowSum row_count_and_size_contribution(const RowClass& row, RowFilter has_weight, std::string_view key,
                                       std::string_view value) {
  const RowSum count = RowSum::of(row.tag());
  return has_weight != nullptr && has_weight(key) ? count + row_sum_with_size_only(key, value.size()) : count;
}

Result<const Block*> RowLookup::LastBlocks::load(const Sstable& table, uint32_t ordinal, BlockUse /*use*/) {
  const auto known = std::ranges::find(held_, &table, &Held::table);
  if (known != held_.end() && known->ordinal == ordinal) return known->block.get();
  CAIRN_TRY(auto block, table.read_block(ordinal));
  if (known != held_.end()) held_.erase(known);
  if (held_.size() == kLastBlocksMax) held_.erase(held_.begin());
  return held_.emplace_back(&table, ordinal, std::move(block)).block.get();
}

bool RowLookup::look_up_next_slice() {
  if (sorted_.empty()) {
    for (Decoder in(keys); !in.at_end();) sorted_.push_back(in.bytes());
    std::ranges::sort(sorted_);
  }
  const size_t runs = std::max<size_t>(below.version->runs_of(Family::kPlain).size(), 1);
  const size_t end =
      std::min(sorted_.size(), next_ + std::clamp<size_t>(kLookupSliceProbes / runs, 1, kLookupSliceRows));
  while (next_ < end && !failed) look_up_batch();
  for (size_t rows = 0; rows < kLookupSliceRows && !prefixes.empty() && !failed; ++rows) add_size_of_next_deleted_row();
  return (next_ < sorted_.size() || !prefixes.empty()) && !failed;
}

void RowLookup::look_up_batch() {
  std::vector<HashedKey> batch;
  batch.reserve(kLookupBatchKeys);
  for (const size_t end = std::min(sorted_.size(), next_ + kLookupBatchKeys); next_ < end; ++next_) {
    const HashedKey wanted{sorted_[next_], hash64(sorted_[next_])};
    if (!count_old_version_in_memtables(wanted)) batch.push_back(wanted);
  }
  if (expects_device && batch.size() > 1) prefetch_blocks(batch);
  for (auto wanted = batch.begin(); wanted != batch.end() && !failed; ++wanted) count_old_version_in_sstables(*wanted);
}

bool RowLookup::count_old_version_in_memtables(const HashedKey& wanted) {
  uint64_t covered = 0;
  std::string_view value;
  return std::ranges::any_of(below.memtables, [&](const auto& table) {
    const MemtableAnswer answer = find_in_memtable(*table, wanted.key, wanted.hash, covered, value);
    if (answer == MemtableAnswer::kFound)
      before += row_count_and_size_contribution(classify(wanted.key, value), has_weight, wanted.key, value);
    return answer != MemtableAnswer::kNothing;
  });
}

// A key needs a block of each run without filters, up to the first run whose filter lets it pass.
void RowLookup::prefetch_blocks(const std::vector<HashedKey>& batch) const {
  const std::span<const Run> runs = below.version->runs_of(Family::kPlain);
  std::vector<BlockPlace> announced(runs.size());  // The last block of each run.
  for (const auto& [key, hash] : batch) {
    for (size_t run = 0; run < runs.size(); ++run) {
      const RunTable found = table_for(runs[run], key);
      if (!found.may_contain(hash)) continue;
      const BlockPlace place{found.table, found.table->block_for(key)};
      if (place.second < found.table->blocks() && std::exchange(announced[run], place) != place) {
        const BlockHandle handle = found.table->handle(place.second);
        if (const auto file = found.table->file_if_open()) file->will_read(handle.offset, handle.size);
      }
      if (runs[run].memory.held_filter_bytes != 0) break;
    }
  }
}

void RowLookup::count_old_version_in_sstables(const HashedKey& wanted) {
  RunsProbed ignored;
  const FoundRow found =
      find_in_runs(*below.version, below.clear_sequence, wanted.key, wanted.hash, 0, blocks_, ignored);
  failed = found.error.has_value();
  if (found.state != Lookup::State::kFound) return;
  const RowClass row = classify(wanted.key, found.value);
  before += row_count_and_size_contribution(row, has_weight, wanted.key, found.value);
  if (row.counted) hidden_bytes += wanted.key.size() + found.value.size() + row.more_bytes;
}

// Takes one step under the last of `prefixes`.
void RowLookup::add_size_of_next_deleted_row() {
  const UnweighedPrefix& deleted = prefixes.back();
  const bool begins = !cursor_;
  if (begins) {
    page_.prefix = deleted.prefix;
    cursor_ = merge_view(below, source_, page_);
    cursor_->stay_within(page_);
  }
  const CursorState at = begins ? cursor_->seek(deleted.prefix) : cursor_->next();
  failed = at == CursorState::kFailed;
  if (at != CursorState::kRow || !cursor_->row().key.starts_with(deleted.prefix)) {
    cursor_.reset();
    return prefixes.pop_back();
  }
  const Row& row = cursor_->row();
  if (row.kind == OpKind::kPut && has_weight(row.key) && deleted.hidden_prefixes.covering(row.key) == 0 &&
      !std::ranges::binary_search(deleted.hidden_rows, row.key, std::less<>()))
    before += row_sum_with_size_only(row.key, row.value.size());
}

}  // namespace cairn::storage
