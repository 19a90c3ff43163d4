#include "storage/version/older_runs.h"

#include <algorithm>
#include <utility>

#include "base/checksum.h"
#include "storage/version/prefix_probe.h"

namespace cairn::storage {

OlderRuns::OlderRuns(std::shared_ptr<const Version> version, uint64_t run, uint64_t reads_max)
    : version_(std::move(version)),
      runs_(version_->runs_of(is_block_run(run) ? Family::kBlocks : Family::kPlain)),
      reads_left_(reads_max) {
  while (!runs_.empty() && runs_.front().number >= run) runs_ = runs_.subspan(1);
  last_.resize(runs_.size());
}

bool OlderRuns::may_hold(std::string_view key) const {
  const uint64_t hash = hash64(key);
  return std::ranges::any_of(runs_, [&](const Run& run) { return table_for(run, key).may_contain(hash); });
}

bool OlderRuns::may_hold_prefix(std::string_view prefix) {
  const PrefixProbe probe(prefix, version_->families);
  for (size_t i = 0; i < runs_.size(); ++i) {
    if (probe.any_table(runs_[i],
                        [&](const Sstable& table) { return table_may_contain_prefix(table, prefix, last_[i]); }))
      return true;
  }
  return false;
}

// A read error counts as "may hold", which merely keeps a tombstone. Reads and scrubs report the corruption.
bool OlderRuns::table_may_contain_prefix(const Sstable& table, std::string_view prefix, LastBlock& last) {
  const uint32_t ordinal = table.block_for(prefix);
  if (ordinal == table.blocks()) return false;
  if (table.separator(ordinal).starts_with(prefix)) return true;
  // The separator is above all keys with the prefix, so no later block has one.
  if (table.is_large_row(ordinal)) return false;
  if (const BlockPlace place(&table, ordinal); last.place != place) {
    if (reads_left_ == 0) return true;
    --reads_left_;
    bytes_read_ += table.stored_bytes(ordinal);
    last = {place, table.read_block(ordinal).value_or(nullptr)};
  }
  if (!last.block) return true;
  const uint32_t row = last.block->lower_bound(prefix);
  if (row == last.block->rows()) return false;
  std::string key;
  last.block->key(row, key);
  return key.starts_with(prefix);
}

}  // namespace cairn::storage
