// Compaction strategies are pure functions from a description of a tablet to a task, or nothing.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "base/types.h"
#include "storage/compaction/options.h"
#include "storage/compaction/plan.h"

namespace cairn::storage {

// Thread safety: stateless.
class CompactionStrategy {
 public:
  virtual ~CompactionStrategy() = default;
  virtual std::string_view name() const = 0;
  // Never names a busy table.
  virtual std::optional<CompactionPlan> pick(const LsmView& view) const = 0;
  // About what its picks would read, one after the other from here on, until nothing is picked any more.
  virtual uint64_t pending_bytes(const LsmView& view) const = 0;
  // So many of the newest runs are what flushes have left and nothing was merged with yet: level 0, the newest bucket
  // of similar sizes, or the newest window.
  virtual size_t tier0_runs(const LsmView& view) const = 0;
  // The windows that memtables and flushes are to be split by; 0: they are not.
  virtual uint64_t window_ms() const { return 0; }
};

// The strategy alone.
std::unique_ptr<CompactionStrategy> make_size_tiered(const SizeTieredOptions& options, std::string_view name = "stcs");
std::unique_ptr<CompactionStrategy> make_leveled(const LeveledOptions& options);
std::unique_ptr<CompactionStrategy> make_time_window(const TimeWindowOptions& options);

// Gorilla's way, for the runs of block rows: they lie in time windows, and a table goes unread when its last row has
// died. With a `window_ms` of 0 tables only go.
std::unique_ptr<CompactionStrategy> make_block_windows(const TimeWindowOptions& options, const SpaceOptions& space);

// A strategy as tablets run it: first what is wholly dead goes, then the strategy picks, then tables with many
// tombstones are taken. Any strategy takes up what any other has left. Runs of block rows go their own way under all of
// them. Requires: valid options.
std::unique_ptr<CompactionStrategy> make_strategy(StrategyKind kind, const CompactionOptions& options,
                                                  const TimeWindows& windows = {});

}  // namespace cairn::storage
