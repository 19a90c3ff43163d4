// Which ranges split, and which merge.
#include <algorithm>
#include <map>

#include "sharding/leader_places.h"
#include "sharding/plan_draft.h"
#include "sharding/slot.h"

namespace cairn::sharding {
namespace {

// Two ranges merge if together they are below 1/N of the split threshold.
constexpr uint64_t kMergeShare = 4;
constexpr uint64_t kCrossingSizeFactor = 8;  // With cross-slot commands, a range may grow this many times larger.
// Multiplies reshapes_max, so that sixteen ranges merge into one in four steps.
constexpr size_t kMergingDownAtOnce = 4;

uint32_t slot_count_of_range(const PlanDraft::Range& range) { return range.is->last_slot - range.is->first_slot + 1; }

class Shapes {
 public:
  explicit Shapes(PlanDraft& draft)
      : draft_(draft), options_(draft.options), traffic_(draft.traffic.value_or(Traffic())) {
    for (const PlanDraft::Range& range : draft.ranges)
      under_way_ += range.is->busy && range.is->moving_to.empty() ? 1 : 0;
  }

  void follow_data() {
    split_large_and_busy();
    if (options_.splits_up_to_min) split_up_to_min();
    uint64_t bytes = 0;
    for (const PlanDraft::Range& range : draft_.ranges) bytes += range.is->bytes;
    if (belongs_together(bytes, options_.split_bytes, traffic_)) {
      merge_down(1, "the commands of their keyspace use keys of several slots",
                 [](const RangeCondition& /*a*/, const RangeCondition& /*b*/) { return true; });
    } else if (traffic_.steady_writes && bytes < options_.split_bytes) {
      merge_for_writes();
    }
    merge_small();
  }

  // One round at a time, because the number of ranges is known only when no order is under way.
  void match_node_count() {
    if (std::ranges::any_of(draft_.ranges, [](const auto& range) { return range.is->busy; })) return;
    const size_t wanted = std::clamp<size_t>(options_.ranges_per_node * draft_.staying, 1, kSlots);
    const std::string reason = std::to_string(draft_.staying) + " nodes have " + std::to_string(wanted) + " ranges";
    const uint32_t widest = slot_count_of_range(std::ranges::max(draft_.ranges, {}, slot_count_of_range));
    size_t count = draft_.ranges.size();
    for (PlanDraft::Range& range : draft_.ranges) {
      if (count >= wanted || slot_count_of_range(range) + 1 < widest || !may_split(range)) continue;
      halve(range, reason);
      ++count;
    }
    size_t narrowest = 0;
    const auto pair_width = [&](size_t right) {
      return slot_count_of_range(draft_.ranges[right - 1]) + slot_count_of_range(draft_.ranges[right]);
    };
    for (size_t right = 1; count > wanted && right < draft_.ranges.size(); ++right) {
      if (may_merge(right) && (narrowest == 0 || pair_width(right) < pair_width(narrowest))) narrowest = right;
    }
    if (narrowest != 0) merge(narrowest, reason);
  }

 private:
  void split_large_and_busy() {
    const uint64_t limit = size_limit(options_.split_bytes, traffic_);
    std::map<NodeId, uint64_t> led_load;
    for (const PlanDraft::Range& range : draft_.ranges) led_load[range.preferred] += range.is->load;
    for (PlanDraft::Range& range : draft_.ranges) {
      if (!may_split(range)) continue;
      const RangeCondition& is = *range.is;
      if (is.bytes > limit) {
        halve(range, "it has " + std::to_string(is.bytes) + " bytes, more than " + std::to_string(limit));
      } else if (is.hot_split > is.first_slot && is.hot_split <= is.last_slot && try_offload_half(range, led_load)) {
        split(range, is.hot_split, "it serves " + std::to_string(is.load) + " commands a second");
      }
    }
  }

  // A node has one event loop, so splitting for load helps only if another node can lead one half and remain clearly
  // less busy than the current leader. If so, returns true and moves that load in `led_load`.
  bool try_offload_half(const PlanDraft::Range& range, std::map<NodeId, uint64_t>& led_load) const {
    if (!draft_.traffic) return true;
    if (traffic_.split_is_costly || traffic_.mostly_crosses) return false;
    uint64_t* least = nullptr;
    for (const PlanDraft::Node& node : draft_.nodes) {
      uint64_t& load = led_load[node.is->id];
      if (!node.takes() || node.is->id == range.preferred || !may_lead_split_half(draft_, range, node)) continue;
      if (least == nullptr || load < *least) least = &load;
    }
    uint64_t& own = led_load[range.preferred];
    const uint64_t half = range.is->load / 2;
    // A range with a lesser part of its node's load is handed over whole. Halving it would gain little.
    if (range.is->load < own / 5 * 2) return false;
    if (least == nullptr || *least + half > own - own / 8) return false;
    *least += half;
    own -= half;
    return true;
  }

  // It waits for the orders under way, because only then the number of ranges is known.
  void split_up_to_min() {
    if (std::ranges::any_of(draft_.ranges, &PlanDraft::Range::busy)) return;
    const uint32_t widest = slot_count_of_range(std::ranges::max(draft_.ranges, {}, slot_count_of_range));
    size_t count = draft_.ranges.size();
    for (PlanDraft::Range& range : draft_.ranges) {
      if (count >= options_.ranges_min || slot_count_of_range(range) + 1 < widest || range.is->pinned ||
          !may_split(range))
        continue;
      halve(range, "its keyspace has fewer than " + std::to_string(options_.ranges_min) + " ranges");
      ++count;
    }
  }

  // The slots are thought of as `wanted` equal parts, and only ranges of one part merge. So those that remain are about
  // equally wide. `fits` judges two neighbours.
  template <class Fits>
  void merge_down(size_t wanted, const std::string& reason, Fits fits) {
    wanted = std::max<size_t>(wanted, options_.ranges_min);
    if (draft_.ranges.size() <= wanted) return;
    const size_t slots = size_t{draft_.ranges.back().is->last_slot} + 1;
    const auto part_of = [&](const RangeCondition& range) {
      return (size_t{range.first_slot} + range.last_slot + 1) * wanted / (2 * slots);
    };
    size_t count = draft_.ranges.size() - under_way_;
    for (size_t right = 1; right < draft_.ranges.size() && count > wanted; ++right) {
      if (under_way_ >= kMergingDownAtOnce * options_.reshapes_max) break;
      const RangeCondition &a = *draft_.ranges[right - 1].is, &b = *draft_.ranges[right].is;
      if (part_of(a) != part_of(b) || !fits(a, b) || !can_merge(right)) continue;
      merge(right, reason);
      --count;
    }
    const auto is_newborn = [](const PlanDraft::Range& range) { return !range.is->led; };
    draft_.merges_down = under_way_ > 0 || std::ranges::any_of(draft_.ranges, is_newborn);
  }

  // One range serves up to half of split_load, and beyond that each node leads one. A range that a split has made
  // merges only when it has settled and the two are far from being too busy, so that no split is ever undone by its own
  // load.
  void merge_for_writes() {
    const uint64_t easy_load = std::max<uint64_t>(options_.split_load / 2, 1);
    const size_t wanted = std::min<size_t>(traffic_.peak_load / easy_load + 1, std::max<size_t>(draft_.staying, 1));
    const uint64_t share = traffic_.peak_load / wanted;
    const auto fits = [&](const RangeCondition& a, const RangeCondition& b) {
      if ((a.was_split && !a.may_merge) || (b.was_split && !b.may_merge) || client_locations_differ(a, b)) return false;
      const uint64_t most = a.was_split || b.was_split ? easy_load : std::max(easy_load, share + share / 4);
      return a.load + b.load <= most && a.bytes + b.bytes < options_.split_bytes / kMergeShare;
    };
    merge_down(wanted, "fewer ranges make the writes of their keyspace cheaper", fits);
  }

  void merge_small() {
    const size_t floor = std::max(options_.ranges_min, options_.ranges_idle);
    size_t count = draft_.ranges.size() - under_way_;
    for (size_t right = 1; right < draft_.ranges.size() && count > floor; ++right) {
      const RangeCondition &a = *draft_.ranges[right - 1].is, &b = *draft_.ranges[right].is;
      const uint64_t bytes = a.bytes + b.bytes;
      const bool small =
          bytes < options_.split_bytes / kMergeShare && a.load + b.load < options_.split_load / kMergeShare;
      if (!small || client_locations_differ(a, b) || !may_merge(right)) continue;
      merge(right, "together they have only " + std::to_string(bytes) + " bytes");
      --count;
    }
  }

  bool may_split(const PlanDraft::Range& range) const {
    return under_way_ < options_.reshapes_max && !range.busy && range.is->led && range.is->healthy &&
           slot_count_of_range(range) > 1;
  }
  bool may_merge(size_t right) const {
    return under_way_ < options_.reshapes_max && draft_.ranges[right - 1].is->may_merge &&
           draft_.ranges[right].is->may_merge && can_merge(right);
  }
  // As may_merge(), whatever the age of the two ranges and the number of orders under way.
  bool can_merge(size_t right) const {
    const PlanDraft::Range &a = draft_.ranges[right - 1], &b = draft_.ranges[right];
    // Before a merge, the right range must move to the nodes of the left one.
    const auto has_place = [&](NodeId id) {
      const PlanDraft::Node& node = draft_.node(id);
      return b.on(id) ||
             (node.takes() && draft_.may_move(node) && node.keeps_disk_percent_free(kRoomAfterMove, b.is->bytes));
    };
    return a.free() && b.free() && !a.is->merge_failed && a.replicas.size() == b.replicas.size() &&
           std::ranges::all_of(a.replicas, has_place);
  }

  void split(PlanDraft::Range& range, uint32_t slot, std::string reason) {
    range.busy = true;
    ++under_way_;
    draft_.orders.push_back(
        {.kind = Order::Kind::kSplit, .range = range.is->id, .slot = slot, .reason = std::move(reason)});
  }
  void halve(PlanDraft::Range& range, std::string reason) {
    split(range, range.is->first_slot + slot_count_of_range(range) / 2, std::move(reason));
  }
  void merge(size_t right, std::string reason) {
    PlanDraft::Range &a = draft_.ranges[right - 1], &b = draft_.ranges[right];
    a.busy = b.busy = true;
    under_way_ += 2;
    for (const NodeId id : a.replicas) draft_.node(id).moves += b.on(id) ? 0 : 1;
    draft_.orders.push_back(
        {.kind = Order::Kind::kMerge, .range = b.is->id, .left = a.is->id, .reason = std::move(reason)});
  }

  PlanDraft& draft_;
  const PlannerOptions& options_;
  const Traffic traffic_;
  size_t under_way_ = 0;  // ranges that split or merge
};

}  // namespace

uint64_t size_limit(uint64_t split_bytes, const Traffic& traffic) {
  return traffic.crosses ? kCrossingSizeFactor * split_bytes : split_bytes;
}

bool belongs_together(uint64_t keyspace_bytes, uint64_t split_bytes, const Traffic& traffic) {
  return traffic.mostly_crosses && keyspace_bytes < size_limit(split_bytes, traffic) / 2;
}

void plan_shapes(PlanDraft& draft) {
  if (draft.ranges.empty()) return;
  if (draft.options.policy == Rebalancing::kDynamic) Shapes(draft).follow_data();
  if (draft.options.policy == Rebalancing::kProportional) Shapes(draft).match_node_count();
}

}  // namespace cairn::sharding
