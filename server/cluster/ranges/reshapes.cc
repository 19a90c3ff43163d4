#include "server/cluster/ranges/reshapes.h"

#include <fmt/format.h>

#include "server/cluster/shard/shard.h"
#include "server/replica/replica.h"
#include "sharding/range_orders.h"
#include "storage/tablet/tablet_store.h"

namespace cairn::server {
namespace {
using Birth = Ranges::Birth;
constexpr Duration kMergeAgainAfter = kSecond;

storage::Reshape::Child child_of(const sharding::RangeDescriptor& range) {
  storage::Reshape::Child child{range.id, {}};
  sharding::encode(child.state, range);
  return child;
}

Birth birth_of(const sharding::RangeDescriptor& right, const consensus::ReplicatedLog& parent) {
  if (parent.role() != consensus::Role::kLeader) return Birth::kFollows;
  return parent.term() == right.begins_term ? Birth::kInherits : Birth::kCampaigns;
}
}  // namespace

void Reshapes::split(Replica& parent, const sharding::RangeDescriptor& order, const storage::AppliedPosition& at) {
  auto [left, right] = sharding::after_split(order, at.index, at.term);
  // If the entry is applied a second time, after damage, the right half may be here already or have left.
  const bool both = shard_.ranges_.may_make(right) && shard_.store_->find(right.id) == nullptr;
  storage::Reshape what{{left.id}, right.start_key, {child_of(left)}, at};
  if (both) {
    what.children.push_back(child_of(right));
    shard_.ranges_.record(right);
  }
  auto done = [this, alive = shard_.alive_, &parent, right = std::move(right), both,
               began = shard_.now()](const Result<void>& result) {
    if (!*alive || shard_.stopped_) return;
    parent.applier().end_reshape();
    if (!result) {
      return shard_.note(LogLevel::kError, fmt::format("range {}: the split has failed: {}", parent.range().value,
                                                       to_string(result.error())));
    }
    if (both) shard_.ranges_.add_born(right, birth_of(right, parent.core()));
    shard_.ranges_.shapes_changed();
    shard_.touch(parent);
    shard_.note(LogLevel::kInfo,
                fmt::format("range {}: {} are range {} now, after {} us", parent.range().value,
                            sharding::bounds_text(right), right.id.value, (shard_.now() - began) / kMicrosecond));
  };
  shard_.when_log_durable(shard_.unless_stopped([this, what = std::move(what), done = std::move(done)]() mutable {
    shard_.store_->reshape(std::move(what), std::move(done));
  }));
}

bool Reshapes::makes(const sharding::RangeDescriptor& row) {
  if (const auto known = merges_.find(row.id); known != merges_.end()) return known->second == Merge::kUnderWay;
  // After its first order the row is no longer what the other replicas began with.
  if (row.made_from.empty() || row.serial != 0 || shard_.store_->find(row.id) != nullptr) return false;
  std::vector<Replica*> parents;
  for (const auto& [range, serial] : row.made_from) {
    Replica* parent = shard_.ranges_.find(range);
    if (parent == nullptr || !parent->applier().sound() || parent->shape().serial != serial ||
        parent->applier().changes_tablet())
      return false;
    parents.push_back(parent);
  }
  merges_[row.id] = Merge::kUnderWay;
  for (Replica* parent : parents) parent->applier().begin_reshape();
  shard_.ranges_.record(row);
  const storage::AppliedPosition at{row.begins_at, row.begins_term};
  storage::Reshape what{{parents[0]->range(), parents[1]->range()}, parents[1]->shape().start_key, {child_of(row)}, at};
  shard_.when_log_durable(shard_.unless_stopped([this, what = std::move(what), row]() mutable {
    shard_.store_->reshape(std::move(what), [this, alive = shard_.alive_, row](const Result<void>& result) {
      if (*alive && !shard_.stopped_) merged(row, result);
    });
  }));
  return true;
}

void Reshapes::merged(const sharding::RangeDescriptor& row, const Result<void>& result) {
  const RangeId left = row.made_from[0].first, right = row.made_from[1].first;
  if (result) {
    merges_.erase(row.id);
    shard_.ranges_.add_born(row, row.preferred == node_.identity.node ? Birth::kCampaigns : Birth::kFollows);
    shard_.ranges_.destroy(left);
    shard_.ranges_.destroy(right);
    shard_.ranges_.shapes_changed();
    return shard_.note(LogLevel::kInfo,
                       fmt::format("ranges {} and {} are range {} now", left.value, right.value, row.id.value));
  }
  shard_.note(LogLevel::kError,
              fmt::format("range {}: the merge has failed: {}", row.id.value, to_string(result.error())));
  shard_.ranges_.find(left)->applier().end_reshape();
  shard_.ranges_.find(right)->applier().end_reshape();
  shard_.run_after(kMergeAgainAfter, [this, id = row.id, damaged = result.error().code == ErrorCode::kCorruption] {
    merges_.erase(id);
    if (damaged) merges_[id] = Merge::kDamaged;  // it begins blank
    shard_.ranges_.shapes_changed();
  });
}

}  // namespace cairn::server
