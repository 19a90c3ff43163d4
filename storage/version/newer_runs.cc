#include "storage/version/newer_runs.h"

#include <algorithm>
#include <utility>

#include "base/checksum.h"

namespace cairn::storage {

NewerRuns::NewerRuns(std::shared_ptr<const Version> version, uint64_t run)
    : version_(std::move(version)), runs_(version_->runs_of(is_block_run(run) ? Family::kBlocks : Family::kPlain)) {
  for (const Run& other : runs_) {
    if (other.number >= run) prefixes_.insert(prefixes_.end(), other.prefixes.begin(), other.prefixes.end());
  }
  while (!runs_.empty() && runs_.back().number <= run) runs_ = runs_.first(runs_.size() - 1);
  open_.resize(runs_.size());
}

Result<RowFate> NewerRuns::fate_of(const Row& row) {
  if (std::ranges::any_of(prefixes_, [&](const PrefixView& view) { return view.covering(row.key) > row.sequence; }))
    return RowFate::kPrefixDeleted;
  const uint64_t hash = hash64(row.key);
  for (size_t i = 0; i < runs_.size(); ++i) {
    const auto [table, filter] = table_for(runs_[i], row.key);
    if (table == nullptr || !filter->may_contain(hash)) continue;
    const uint32_t ordinal = table->block_for(row.key);
    if (ordinal == table->blocks()) continue;
    OpenBlock& open = open_[i];
    if (open.table != table || open.ordinal != ordinal) {
      CAIRN_TRY(auto block, table->read_block(ordinal));
      open = {table, ordinal, std::move(block)};
      bytes_read_ += table->stored_bytes(ordinal);
    }
    const uint32_t slot = open.block->find(row.key, hash);
    if (slot == open.block->rows()) continue;
    return open.block->kind(slot) == OpKind::kDelete ? RowFate::kDeleted : RowFate::kOverwritten;
  }
  return RowFate::kLives;
}

}  // namespace cairn::storage
