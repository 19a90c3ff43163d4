// How one tablet is compacted: what its owner has chosen, and the strategy that follows from it. Internal to storage/.
#pragma once

#include <algorithm>
#include <memory>

#include "storage/compaction/strategy.h"

namespace cairn::storage {

class CompactionChoice {
 public:
  // `usual` is the store's shared strategy of this kind, used unless the tablet has its own time windows. It must
  // outlive this object.
  CompactionChoice(StrategyKind kind, const TimeWindows& windows, const CompactionStrategy& usual,
                   const CompactionOptions& options)
      : kind_(kind),
        windows_(windows),
        own_(windows == TimeWindows() ? nullptr : make_strategy(kind, options, windows)),
        strategy_(own_ ? own_.get() : &usual),
        flush_ms_(strategy_->window_ms()),
        look_ms_(windows.blocks_only ? std::min((windows.window_ms + kLooks - 1) / kLooks, kLookMsMax) : 0) {}

  StrategyKind kind() const { return kind_; }
  const TimeWindows& windows() const { return windows_; }
  const CompactionStrategy& strategy() const { return *strategy_; }

  // Whether a time window ends between the two times, which requires a flush.
  bool ends_window(uint64_t from_ms, uint64_t to_ms) const { return crosses(flush_ms_, from_ms, to_ms); }
  // Whether it is time to ask the strategy again. Tables of block rows expire, and their windows close, even without a
  // flush.
  bool wants_look(uint64_t from_ms, uint64_t to_ms) const { return crosses(look_ms_, from_ms, to_ms); }

 private:
  static constexpr uint64_t kLooks = 8;  // How often the strategy is asked per time window.
  static constexpr uint64_t kLookMsMax = 60'000;

  static bool crosses(uint64_t step_ms, uint64_t from_ms, uint64_t to_ms) {
    return step_ms != 0 && from_ms / step_ms != to_ms / step_ms;
  }

  StrategyKind kind_;
  TimeWindows windows_;
  std::unique_ptr<CompactionStrategy> own_;
  const CompactionStrategy* strategy_;
  uint64_t flush_ms_, look_ms_;  // The intervals for flushing and for asking the strategy. 0 disables either.
};

}  // namespace cairn::storage
