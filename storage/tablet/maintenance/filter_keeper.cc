#include "storage/tablet/maintenance/filter_keeper.h"

#include <algorithm>
#include <set>
#include <utility>

#include "base/assert.h"
#include "storage/tablet/tablet_impl.h"

namespace cairn::storage {
namespace {
// Choosing filters visits all runs, so changes are batched for this long.
constexpr Duration kFilterLookAfter = kSecond;
constexpr uint64_t kFilterBytesPerLook = 64U << 20;  // One job reads at most this many filter bytes, plus one run.

std::vector<RunMemory> memory_of_runs(std::span<const std::shared_ptr<const Version>> versions) {
  std::vector<RunMemory> runs;
  for (const auto& version : versions) {
    for (const Run& run : version->runs) runs.push_back(run.memory);
  }
  return runs;
}
}  // namespace

std::vector<bool> FilterKeeper::choose_runs_keeping_filters(std::span<const RunMemory> runs) {
  const uint64_t bytes_max = store_.options().index_bytes_max;
  FilterChoice choice = choose_filters_within_budget(runs, bytes_max);
  lacks_filters_ = std::ranges::find(choice.holds, false) != choice.holds.end();
  const bool all_fit = !lacks_filters_ && choice.all_bytes <= bytes_max;
  all_bytes_ = all_fit ? 0 : choice.all_bytes;
  least_bytes_ = all_fit ? 0 : choice.least_bytes;
  return std::move(choice.holds);
}

std::vector<const Sstable*> FilterKeeper::choose_filters_to_load_at_start(
    std::span<const std::shared_ptr<const Version>> versions) {
  const std::vector<RunMemory> runs = memory_of_runs(versions);
  std::vector<bool> holds = choose_runs_keeping_filters(runs);
  uint64_t bytes = 0;
  for (size_t i = 0; i < runs.size(); ++i) bytes += holds[i] ? runs[i].filter_bytes : 0;
  if (bytes > store_.options().start_filter_bytes) {
    holds = choose_filters_within_budget(runs, 0).holds;
    schedule_rebalance();
  }
  std::vector<const Sstable*> tables;
  size_t next = 0;
  for (const auto& version : versions) {
    for (const Run& run : version->runs) {
      if (!holds[next++]) continue;
      for (const auto& table : run.tables) tables.push_back(table.get());
    }
  }
  return tables;
}

void FilterKeeper::tables_changed() {
  if (lacks_filters_ || all_bytes_ != 0 || store_.shared()->tables->index_bytes() > store_.options().index_bytes_max)
    schedule_rebalance();
}

void FilterKeeper::schedule_rebalance() {
  if (std::exchange(looks_soon_, true)) return;
  store_.env().loop->run_after(kFilterLookAfter, [this, alive = store_.alive()] {
    if (!alive.expired()) drop_or_load_filters();
  });
}

void FilterKeeper::drop_or_load_filters() {
  looks_soon_ = false;
  const std::vector<RangeId> ranges = store_.tablets();
  std::vector<std::shared_ptr<const Version>> versions;
  for (const RangeId range : ranges) versions.push_back(store_.find_impl(range)->version());
  const std::vector<bool> holds = choose_runs_keeping_filters(memory_of_runs(versions));
  std::vector<Read> reads;
  uint64_t read_bytes = 0;
  for (size_t i = 0, next = 0; i < ranges.size(); ++i) {
    TabletImpl& tablet = *store_.find_impl(ranges[i]);
    bool has_dropped = false;
    for (const Run& run : versions[i]->runs) {
      const uint64_t lacking_bytes = run.memory.filter_bytes - run.memory.held_filter_bytes;
      if (!holds[next++]) {
        if (run.memory.held_filter_bytes == 0) continue;
        for (const auto& table : run.tables) table->drop_filter();
        has_dropped = true;
      } else if (lacking_bytes > 0) {
        lacks_filters_ = true;
        if (reading_ || tablet.damaged() || read_bytes >= kFilterBytesPerLook) continue;
        for (const auto& table : run.tables) {
          if (!table->lacks_filter() || unread_.contains(table->number())) continue;
          read_bytes += table->filter_bytes();
          reads.push_back({ranges[i], table});
        }
      }
    }
    versions[i].reset();  // The tablet lets go of its version in the background.
    if (has_dropped) tablet.refresh_filters();
  }
  if (!reads.empty()) load_filters_in_background(std::move(reads));
}

void FilterKeeper::load_filters_in_background(std::vector<Read> reads) {
  CAIRN_ASSERT(!reading_);
  reading_ = true;
  store_.env().background->submit(
      JobPriority::kLow, [this, reads = std::make_shared<std::vector<Read>>(std::move(reads)), next = size_t{0},
                          loop = store_.env().loop, alive = store_.alive()]() mutable {
        if (alive.expired()) return false;
        Read& one = (*reads)[next];
        one.filter = one.table->read_filter();
        if (++next < reads->size()) return true;
        loop->post([this, reads = std::move(reads), alive]() mutable {
          if (!alive.expired()) install_loaded_filters(std::move(reads));
        });
        return false;
      });
}

// If a table has moved to another tablet meanwhile, its filter is dropped here and requested again later.
void FilterKeeper::install_loaded_filters(std::shared_ptr<std::vector<Read>> reads) {
  reading_ = false;
  std::set<RangeId> changed;
  std::vector<const Read*> damaged, failed;
  for (const Read& one : *reads) {
    const TabletImpl* tablet = store_.find_impl(one.range);
    if (tablet == nullptr || tablet->table(one.table->number()) != one.table) continue;
    if (one.filter) {
      one.table->set_filter(*one.filter);
      changed.insert(one.range);
    } else {
      (one.filter.error().code == ErrorCode::kCorruption ? damaged : failed).push_back(&one);
    }
  }
  for (const RangeId range : changed) store_.find_impl(range)->refresh_filters();
  for (const Read* one : damaged) {
    if (TabletImpl* tablet = store_.find_impl(one->range)) tablet->report_corruption(one->filter.error());
  }
  if (!failed.empty()) schedule_retry_of_failed_reads(failed);
  if (unread_.empty()) errors_.succeeded();
  store_.release_in_background({std::move(reads)});
  schedule_rebalance();
}

// Retries failed filters with growing backoff, and reports one failure per pause. Other filters are still read
// meanwhile.
void FilterKeeper::schedule_retry_of_failed_reads(const std::vector<const Read*>& failed) {
  const bool is_pausing = !unread_.empty();
  for (const Read* one : failed) unread_.insert(one->table->number());
  if (is_pausing) return;
  const auto& env = store_.env();
  const Error& error = failed.front()->filter.error();
  env.loop->run_after(errors_.failed(error, env.clock->wall_ms()), [this, alive = store_.alive()] {
    if (alive.expired()) return;
    unread_.clear();
    schedule_rebalance();
  });
  if (env.on_unread_filter) env.on_unread_filter(failed.front()->range, error);
}

}  // namespace cairn::storage
