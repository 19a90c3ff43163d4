// The compaction strategy for block rows (see row_family.h). It avoids rewriting tables that will soon expire whole.
#include <algorithm>

#include "storage/compaction/pickers.h"
#include "storage/compaction/strategy.h"

namespace cairn::storage {
namespace {

class BlockWindows final : public CompactionStrategy {
 public:
  BlockWindows(const TimeWindowOptions& options, const SpaceOptions& space)
      : options_(options), space_(space), windows_(make_time_window(options)) {}
  std::string_view name() const override { return windows_->name(); }
  uint64_t window_ms() const override { return options_.window_ms; }

  std::optional<CompactionPlan> pick(const LsmView& view) const override {
    auto plan = drop_dead(view);
    if (!plan && window_ms() != 0) plan = windows_->pick(view);
    if (!plan && window_ms() != 0) plan = rewrite_one(view);
    if (plan) plan->strategy = name();
    return plan;
  }
  uint64_t pending_bytes(const LsmView& view) const override {
    return window_ms() != 0 ? windows_->pending_bytes(view) : 0;
  }
  size_t tier0_runs(const LsmView& view) const override { return window_ms() != 0 ? windows_->tier0_runs(view) : 0; }

 private:
  static constexpr uint64_t kSparedWindows = 2;  // A table that expires within this many time windows is not rewritten.

  std::optional<CompactionPlan> rewrite_one(const LsmView& view) const {
    const std::vector<RunView> runs = runs_of(view);
    auto plan = overdue(view, runs, window_ms());
    if (!plan) plan = dead_view(view, runs, space_, view.now_ms + kSparedWindows * window_ms());
    if (plan) plan->output_table_bytes_max = options_.table_bytes_max;
    return plan;
  }

  TimeWindowOptions options_;
  SpaceOptions space_;
  std::unique_ptr<CompactionStrategy> windows_;
};

}  // namespace

std::unique_ptr<CompactionStrategy> make_block_windows(const TimeWindowOptions& options, const SpaceOptions& space) {
  return std::make_unique<BlockWindows>(options, space);
}

}  // namespace cairn::storage
