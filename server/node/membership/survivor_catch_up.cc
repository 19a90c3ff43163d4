#include "server/node/membership/survivor_catch_up.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/cluster/zones/two_zones.h"
#include "server/node/data_plane/data_plane.h"
#include "server/ranges/stranded_replica.h"
#include "server/replica/replica.h"

namespace cairn::server {
namespace {
constexpr Duration kCompareSurvivorsEvery = 200 * kMillisecond;

// Without a primary zone, the voters are not changed behind the back of a whole zone, so their election is enough.
bool should_update_survivors(const Replica* replica, const NodeState& state) {
  if (replica == nullptr || !is_stranded(*replica, state) || !replica->applier().sound()) return false;
  if (state.reaches(replica->core().leader())) return false;
  return replica->range() != kSystemRange || replica->core().configuration().is_learner(state.identity.node) ||
         TwoZones(state.directory).quotas().applies();
}

std::map<NodeId, ReplicaId> other_surviving_replicas(const Replica& replica, const NodeState& state) {
  std::map<NodeId, ReplicaId> others;
  if (const sharding::RangeDescriptor* row = state.directory.find_range(replica.range())) {
    others.insert(row->members.begin(), row->members.end());
    others.insert(row->joining.begin(), row->joining.end());
  } else {
    for (const auto& [node, id] : replica.core().configuration().members()) others[node] = id;
  }
  std::erase_if(others,
                [&](const auto& other) { return other.first == state.identity.node || !state.reaches(other.first); });
  return others;
}
}  // namespace

std::vector<RangeId> SurvivorCatchUp::stranded_ranges() const {
  std::vector<RangeId> ranges;
  if (should_update_survivors(data_plane_.system_replica(), state_)) ranges.push_back(kSystemRange);
  for (const RangeId id : state_.directory.with_orders()) {
    if (should_update_survivors(data_plane_.ranges().find(id), state_)) ranges.push_back(id);
  }
  return ranges;
}

NodeId SurvivorCatchUp::awaited_node(RangeId range) const {
  const Replica& replica = *data_plane_.ranges().find(range);
  const auto known = comparisons_.find(range);
  const bool is_current = known != comparisons_.end() && known->second.applied == replica.applied();
  for (const auto& [node, id] : other_surviving_replicas(replica, state_)) {
    if (!is_current || !known->second.up_to_date.contains(node)) return node;
  }
  return {};
}

std::string SurvivorCatchUp::obstacle() const {
  for (const RangeId range : stranded_ranges()) {
    if (const NodeId node = awaited_node(range); node.value != 0)
      return fmt::format("node {} is still catching up on range {}; try again in a moment", node.value, range.value);
  }
  return {};
}

void SurvivorCatchUp::tick(Instant now) {
  const std::vector<RangeId> ranges = stranded_ranges();
  std::erase_if(comparisons_, [&](const auto& entry) { return !std::ranges::binary_search(ranges, entry.first); });
  for (const RangeId range : ranges) {
    if (now < comparisons_[range].ask_at || awaited_node(range).value == 0) continue;
    comparisons_[range].ask_at = kNever;
    data_plane_.reports().gather_range_reports(
        range, loop_.unless_stopped([this, range](const RangeReport& reports) { send_snapshots(range, reports); }));
  }
}

void SurvivorCatchUp::send_snapshots(RangeId range, const RangeReport& reports) {
  Replica* replica = data_plane_.ranges().find(range);
  comparisons_.erase(range);
  if (!should_update_survivors(replica, state_)) return;
  Comparison& comparison = comparisons_[range] = {replica->applied(), {}, loop_.now() + kCompareSurvivorsEvery};
  for (const auto& [node, id] : other_surviving_replicas(*replica, state_)) {
    if (std::ranges::count(reports.unreachable, node) != 0) continue;
    const auto report = std::ranges::find(reports.replicas, node, &ReplicaReport::node);
    // An empty replica is usually blank and cannot lead. That of a founder can, although it has nothing.
    const bool may_be_founder = replica->shape().generation == 1 && !replica->shape().is_first() &&
                                std::ranges::count(replica->shape().members, std::pair(node, id)) != 0;
    const bool is_behind = report != reports.replicas.end() && (report->last != 0 || may_be_founder) &&
                           report->role != "leader" && report->commit < comparison.applied.value;
    // A full disk must not make a recovery impossible.
    if (is_behind && !data_plane_.snapshots().was_refused_for_room(range, node)) {
      data_plane_.snapshots().want(*replica, {node, id});
    } else {
      comparison.up_to_date.insert(node);
    }
  }
}

}  // namespace cairn::server
