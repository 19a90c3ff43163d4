#include "server/ranges/splits_and_merges.h"

#include <fmt/format.h>

#include "base/assert.h"
#include "server/cluster/state/node_state.h"
#include "server/replica/replica.h"
#include "server/replica/waiting/stored_receipts.h"
#include "sharding/range_orders.h"
#include "storage/tablet/tablet.h"
#include "storage/tablet/tablet_store.h"

namespace cairn::server {
namespace {
using Birth = Ranges::Birth;
constexpr Duration kMergeAgainAfter = kSecond;

// The new tablet begins after the entry `at`, with these receipts.
storage::Reshape::Child make_reshape_child(const sharding::RangeDescriptor& range, LogIndex at, uint32_t level,
                                           const WriteReceipts& writes, const BlockingReceipts& blocking) {
  storage::Reshape::Child child{range.id, {}};
  sharding::encode(child.state, range);
  if (level >= kStoredReceiptsLevel && !consensus::is_convergent(range.keyspace_id))
    child.state = state_with_receipts(child.state, range.id, at, writes, blocking);
  return child;
}

storage::RowSum key_counts_of_parent(Ranges& ranges, Replica& parent) {
  const auto inherited = ranges.inherited_keys().find(parent.range());
  const bool is_uncounted =
      inherited != ranges.inherited_keys().end() && inherited->second.generation == parent.shape().generation;
  return is_uncounted ? inherited->second.sum : parent.tablet().row_sum();
}

Birth initial_role_after_split(const sharding::RangeDescriptor& right, const consensus::ReplicatedLog& parent) {
  if (parent.role() != consensus::Role::kLeader) return Birth::kFollows;
  return parent.term() == right.begins_term ? Birth::kInherits : Birth::kCampaigns;
}

// The merged range continues with the later of two clocks, which ends a pause of the other parent.
sharding::Downtime downtime_after_merge(Replica& left, Replica& right) {
  const uint64_t now_ms = std::max(left.tablet().applied().time_ms, right.tablet().applied().time_ms);
  const auto total_ms = [now_ms](Replica& parent) {
    return parent.shape().downtime.total_ms +
           sharding::Downtime::pause_between(parent.tablet().applied().time_ms, now_ms);
  };
  sharding::Downtime merged;
  merged.advance(now_ms, std::max(total_ms(left), total_ms(right)));
  return merged;
}
}  // namespace

void SplitsAndMerges::split_local_replica(Replica& parent, const sharding::RangeDescriptor& order,
                                          const storage::AppliedPosition& at) {
  auto [left, right] = sharding::after_split(order, at.index, at.term);
  // If the split is replayed after a repair, the right half may exist here already, or may have moved away.
  const bool both = ranges_.may_create_replica(right) && storage_.store().find(right.id) == nullptr;
  const WriteReceipts& receipts = parent.applier().write_receipts();
  storage::Reshape what{{left.id}, right.start_key, {}, at};
  what.children.push_back(
      make_reshape_child(left, at.index, node_.level(), receipts, parent.applier().blocking_receipts()));
  if (both) {
    WriteReceipts inherited(at.index);
    inherited.inherit_from(receipts);
    what.children.push_back(make_reshape_child(right, at.index, node_.level(), inherited, BlockingReceipts(at.index)));
    ranges_.record_descriptor_in_log(right);
  }
  auto done = loop_.unless_stopped([this, &parent, right = std::move(right), both, began = loop_.now(),
                                    keys = key_counts_of_parent(ranges_, parent)](const Result<void>& result) {
    parent.applier().end_reshape();
    if (!result) {
      return loop_.note(LogLevel::kError, parent.range(),
                        fmt::format("the split has failed: {}", to_string(result.error())));
    }
    if (both) {
      ranges_.inherited_keys()[parent.range()] = {right.generation, keys};
      ranges_.inherited_keys()[right.id] = {right.generation, {}};
      ranges_.add_from_split_or_merge(right, initial_role_after_split(right, parent.core()));
      ranges_.find(right.id)->inherit_clock_jumps(parent);
    }
    ranges_.rebuild_map_and_reconcile_later();
    host_.schedule_replica(parent);
    loop_.note(LogLevel::kInfo, parent.range(),
               fmt::format("{} are range {} now, after {} us", sharding::bounds_text(right), right.id.value,
                           (loop_.now() - began) / kMicrosecond));
  });
  storage_.when_log_durable(loop_.unless_stopped([this, what = std::move(what), done = std::move(done)]() mutable {
    storage_.store().reshape(std::move(what), std::move(done));
  }));
}

bool SplitsAndMerges::try_create_by_local_merge(const sharding::RangeDescriptor& row) {
  if (const auto known = merges_.find(row.id); known != merges_.end()) return known->second == Merge::kUnderWay;
  // A local merge needs the new range's initial descriptor, from which the other replicas have started too.
  if (row.made_from.size() != 2 || row.serial != 0 || storage_.store().find(row.id) != nullptr) return false;
  std::vector<Replica*> parents;
  for (const auto& [range, serial] : row.made_from) {
    Replica* parent = ranges_.find(range);
    if (parent == nullptr || !parent->applier().sound() || parent->shape().serial != serial ||
        parent->applier().changes_tablet())
      return false;
    parents.push_back(parent);
  }
  merges_[row.id] = Merge::kUnderWay;
  for (Replica* parent : parents) parent->applier().begin_reshape();
  ranges_.record_descriptor_in_log(row);
  const storage::AppliedPosition at{row.begins_at, row.begins_term};
  sharding::RangeDescriptor merged = row;
  for (const Replica* parent : parents) merged.fence_index = std::max(merged.fence_index, parent->shape().fence_index);
  if (node_.level() >= kLastingTokensLevel) merged.downtime = downtime_after_merge(*parents[0], *parents[1]);
  WriteReceipts inherited(at.index);
  for (Replica* parent : parents)
    inherited.inherit_from_merged(parent->range(), parent->applier().write_receipts(), loop_.wall_ms());
  storage::Reshape what{{parents[0]->range(), parents[1]->range()},
                        parents[1]->shape().start_key,
                        {make_reshape_child(merged, at.index, node_.level(), inherited, BlockingReceipts(at.index))},
                        at};
  const storage::RowSum keys = key_counts_of_parent(ranges_, *parents[0]) + key_counts_of_parent(ranges_, *parents[1]);
  storage_.when_log_durable(loop_.unless_stopped([this, what = std::move(what), row, keys]() mutable {
    storage_.store().reshape(std::move(what), loop_.unless_stopped([this, row, keys](const Result<void>& result) {
      if (result) ranges_.inherited_keys()[row.id] = {row.generation, keys};
      on_local_merge_finished(row, result);
    }));
  }));
  return true;
}

void SplitsAndMerges::on_local_merge_finished(const sharding::RangeDescriptor& row, const Result<void>& result) {
  CAIRN_ASSERT_MSG(merges_.contains(row.id), "a merge is known until it ends");
  const RangeId left = row.made_from[0].first, right = row.made_from[1].first;
  if (result) {
    merges_.erase(row.id);
    ranges_.add_from_split_or_merge(row, row.preferred == node_.identity.node ? Birth::kCampaigns : Birth::kFollows);
    for (const Replica* parent : {ranges_.find(left), ranges_.find(right)}) {
      if (parent != nullptr) ranges_.find(row.id)->inherit_clock_jumps(*parent);
    }
    ranges_.destroy(left);
    ranges_.destroy(right);
    ranges_.rebuild_map_and_reconcile_later();
    return loop_.note(LogLevel::kInfo,
                      fmt::format("ranges {} and {} are range {} now", left.value, right.value, row.id.value));
  }
  loop_.note(LogLevel::kError, row.id, fmt::format("the merge has failed: {}", to_string(result.error())));
  ranges_.find(left)->applier().end_reshape();
  ranges_.find(right)->applier().end_reshape();
  loop_.run_after(kMergeAgainAfter, [this, id = row.id, damaged = result.error().code == ErrorCode::kCorruption] {
    merges_.erase(id);
    if (damaged) merges_[id] = Merge::kDamaged;  // The merged replica will start empty, and get a snapshot.
    ranges_.rebuild_map_and_reconcile_later();
  });
}

}  // namespace cairn::server
