#include "storage/tablet/maintenance/table_samples.h"

#include <algorithm>
#include <ranges>

#include "base/assert.h"
#include "base/checksum.h"
#include "storage/compaction/output_job.h"

namespace cairn::storage {
namespace {
constexpr uint64_t kDrawsPerTable = 48, kDrawnKeyBytesMax = 4096;

// Larger rows are drawn more often.
uint32_t pick_row_weighted_by_size(const Block& block, uint64_t random_value) {
  const auto weight = [&](uint32_t slot) { return 1 + block.suffix(slot).size() + block.value(slot).size(); };
  uint64_t all = 0;
  for (uint32_t slot = 0; slot < block.rows(); ++slot) all += weight(slot);
  uint32_t slot = 0;
  for (uint64_t left = random_value % std::max<uint64_t>(all, 1); left >= weight(slot); ++slot) left -= weight(slot);
  return slot;
}
}  // namespace

uint64_t TableSample::estimate_obsolete_bytes(RowFate min_fate) const {
  const auto count = std::ranges::count_if(rows, [&](const Drawn& row) { return row.fate >= min_fate; });
  return rows.empty() ? 0 : bytes * static_cast<uint64_t>(count) / rows.size();
}

PacedSlice SampleJob::sample_next_table() {
  if (run_ == version_->runs.size()) {
    version_.reset();  // Do not keep obsolete SSTables on disk.
    return {};
  }
  const Run& run = version_->runs[run_];
  auto read = sample_table(run, table_);
  if (!read) {
    error = std::move(read).error();
    return {};
  }
  if (++table_ == run.tables.size()) {
    table_ = 0;
    ++run_;
  }
  return {true, *read};
}

Result<uint64_t> SampleJob::sample_table(const Run& run, size_t index) {
  CAIRN_ASSERT_MSG(index < run.tables.size() && index < run.infos.size(), "a run has a table, and an info for each");
  const Sstable& table = *run.tables[index];
  const SstableInfo& info = run.infos[index];
  const uint32_t first = table.block_for(info.smallest);
  const uint32_t end = std::min(table.block_for(info.largest) + 1, table.blocks());
  if (first >= end) return 0;
  const auto end_of = [&](uint32_t ordinal) { return table.handle(ordinal).offset + table.handle(ordinal).size; };
  const uint64_t begin = table.handle(first).offset, span = end_of(end - 1) - begin;
  NewerRuns newer(version_, run.number);
  const OlderRuns older(version_, run.number);
  TableSample& sample = samples.emplace_back(info.id, info.bytes - info.dead_bytes);
  uint64_t bytes = 0;
  uint32_t open = end;
  std::shared_ptr<const Block> block;
  for (uint64_t i = 0; i < kDrawsPerTable; ++i) {
    const uint64_t offset = begin + span * (2 * i + 1) / (2 * kDrawsPerTable);
    const uint32_t ordinal = *std::ranges::upper_bound(std::views::iota(first, end), offset, {}, end_of);
    std::string key;
    Row row{.key = {}, .value = {}, .sequence = info.max_sequence.value};
    if (table.is_large_row(ordinal)) {
      key = table.separator(ordinal);
    } else {
      if (std::exchange(open, ordinal) != ordinal) {
        CAIRN_TRY(block, table.read_block(ordinal));
        bytes += table.stored_bytes(ordinal);
      }
      const uint32_t slot = pick_row_weighted_by_size(*block, hash64(info.smallest, i));
      block->key(slot, key);
      row = block->row(slot);
    }
    if (key < info.smallest || key > info.largest) continue;
    row.key = key;
    CAIRN_TRY(RowFate fate, newer.fate_of(row));
    if (fate == RowFate::kLives && row.kind == OpKind::kDelete && !older.may_hold(key)) fate = RowFate::kDeleted;
    // The key is only needed to look into the memtables. A table with one huge key would keep a copy for each draw.
    sample.rows.emplace_back(key.size() <= kDrawnKeyBytesMax ? std::move(key) : std::string(), fate);
  }
  return bytes + newer.bytes_read();
}

bool has_enough_garbage_to_rewrite(const TableSample& sample, bool busy, const SpaceOptions& options) {
  const uint64_t gone = sample.estimate_obsolete_bytes(busy ? RowFate::kPrefixDeleted : RowFate::kOverwritten);
  if (gone > 0 && 2 * gone >= sample.bytes) return true;
  const auto deleted = static_cast<double>(sample.estimate_obsolete_bytes(RowFate::kDeleted));
  return !busy && deleted > options.rewrite_share * static_cast<double>(sample.bytes);
}

}  // namespace cairn::storage
