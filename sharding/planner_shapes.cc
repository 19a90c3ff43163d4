// Which ranges split, and which merge.
#include <algorithm>

#include "sharding/plan_draft.h"
#include "sharding/slot.h"

namespace cairn::sharding {
namespace {

// Two ranges merge if together they have less than this share of what splits one.
constexpr uint64_t kMergeShare = 4;

uint32_t width(const PlanDraft::Range& range) { return range.is->last_slot - range.is->first_slot + 1; }

class Shapes {
 public:
  explicit Shapes(PlanDraft& draft) : draft_(draft), options_(draft.options) {
    for (const PlanDraft::Range& range : draft.ranges)
      under_way_ += range.is->busy && range.is->moving_to.empty() ? 1 : 0;
  }

  void follow_data() {
    for (PlanDraft::Range& range : draft_.ranges) {
      if (!may_split(range)) continue;
      const RangeCondition& is = *range.is;
      if (is.bytes > options_.split_bytes) {
        halve(range,
              "it has " + std::to_string(is.bytes) + " bytes, more than " + std::to_string(options_.split_bytes));
      } else if (is.hot_split > is.first_slot && is.hot_split <= is.last_slot) {
        split(range, is.hot_split, "it serves " + std::to_string(is.load) + " commands a second");
      }
    }
    size_t count = draft_.ranges.size() - under_way_;
    for (size_t right = 1; right < draft_.ranges.size() && count > options_.ranges_min; ++right) {
      const RangeCondition &a = *draft_.ranges[right - 1].is, &b = *draft_.ranges[right].is;
      const uint64_t bytes = a.bytes + b.bytes;
      const bool small =
          bytes < options_.split_bytes / kMergeShare && a.load + b.load < options_.split_load / kMergeShare;
      if (!small || !may_merge(right)) continue;
      merge(right, "together they have only " + std::to_string(bytes) + " bytes");
      --count;
    }
  }

  // One round at a time, because the number of ranges is known only when no order is under way.
  void follow_nodes() {
    if (std::ranges::any_of(draft_.ranges, [](const auto& range) { return range.is->busy; })) return;
    const size_t wanted = std::clamp<size_t>(options_.ranges_per_node * draft_.staying, 1, kSlots);
    const std::string reason = std::to_string(draft_.staying) + " nodes have " + std::to_string(wanted) + " ranges";
    const uint32_t widest = width(std::ranges::max(draft_.ranges, {}, width));
    size_t count = draft_.ranges.size();
    for (PlanDraft::Range& range : draft_.ranges) {
      if (count >= wanted || width(range) + 1 < widest || !may_split(range)) continue;
      halve(range, reason);
      ++count;
    }
    size_t narrowest = 0;
    const auto pair_width = [&](size_t right) { return width(draft_.ranges[right - 1]) + width(draft_.ranges[right]); };
    for (size_t right = 1; count > wanted && right < draft_.ranges.size(); ++right) {
      if (may_merge(right) && (narrowest == 0 || pair_width(right) < pair_width(narrowest))) narrowest = right;
    }
    if (narrowest != 0) merge(narrowest, reason);
  }

 private:
  bool may_split(const PlanDraft::Range& range) const {
    return under_way_ < options_.reshapes_max && !range.busy && range.is->led && range.is->healthy && width(range) > 1;
  }
  bool may_merge(size_t right) const {
    const PlanDraft::Range &a = draft_.ranges[right - 1], &b = draft_.ranges[right];
    // The right one moves to the nodes of the left one first.
    const auto has_place = [&](NodeId id) {
      const PlanDraft::Node& node = draft_.node(id);
      return b.on(id) || (node.takes() && draft_.may_move(node));
    };
    return under_way_ < options_.reshapes_max && a.free() && b.free() && a.is->may_merge && b.is->may_merge &&
           a.replicas.size() == b.replicas.size() && std::ranges::all_of(a.replicas, has_place);
  }

  void split(PlanDraft::Range& range, uint32_t slot, std::string reason) {
    range.busy = true;
    ++under_way_;
    draft_.orders.push_back(
        {.kind = Order::Kind::kSplit, .range = range.is->id, .slot = slot, .reason = std::move(reason)});
  }
  void halve(PlanDraft::Range& range, std::string reason) {
    split(range, range.is->first_slot + width(range) / 2, std::move(reason));
  }
  void merge(size_t right, std::string reason) {
    PlanDraft::Range &a = draft_.ranges[right - 1], &b = draft_.ranges[right];
    a.busy = b.busy = true;
    under_way_ += 2;
    draft_.orders.push_back(
        {.kind = Order::Kind::kMerge, .range = b.is->id, .left = a.is->id, .reason = std::move(reason)});
  }

  PlanDraft& draft_;
  const PlannerOptions& options_;
  size_t under_way_ = 0;  // ranges that split or merge
};

}  // namespace

void plan_shapes(PlanDraft& draft) {
  if (draft.ranges.empty()) return;
  if (draft.options.policy == Rebalancing::kDynamic) Shapes(draft).follow_data();
  if (draft.options.policy == Rebalancing::kProportional) Shapes(draft).follow_nodes();
}

}  // namespace cairn::sharding
