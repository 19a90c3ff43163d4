#include "server/cluster/director.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "base/plant.h"
#include "server/cluster/range_edits.h"
#include "server/replica/data_entry.h"
#include "sharding/range_orders.h"

namespace cairn::server {
namespace {
using sharding::RangeDescriptor;
using OrderKind = sharding::RangeOrder::Kind;
using NodeRole = sharding::NodeCondition::Role;

constexpr Duration kFrozenAtMost = kSecond;
constexpr Duration kMoveWaitsAtMost = 60 * kSecond;  // for a destination that is silent
constexpr Duration kPlanAfterFacts = 200 * kMillisecond;
constexpr Duration kPlanAtLeastEvery = 5 * kSecond;

std::vector<sharding::NodeCondition> node_conditions(const PlannerFacts& facts) {
  std::vector<sharding::NodeCondition> nodes;
  for (const auto& [id, record] : facts.directory->nodes()) {
    const PlannedNode& node = facts.node(id);
    NodeRole role = record.membership == Membership::kDrained ? NodeRole::kDrained : NodeRole::kUp;
    if (record.leaves()) role = NodeRole::kLeaving;
    if (facts.is_dead(id) || record.membership == Membership::kLost) role = NodeRole::kDead;
    // It gets nothing before its zone is known.
    const bool takes = facts.reaches(id) && node.has_room && !node.leaving && node.zone == record.zone;
    nodes.push_back({id, record.zone, role, takes, node.silent_for >= kMoveWaitsAtMost || !node.has_room});
  }
  return nodes;
}

std::vector<sharding::RangeCondition> range_conditions(const PlannerFacts& facts) {
  const Directory& directory = *facts.directory;
  std::set<RangeId> awaited;  // by a neighbour that comes to merge
  for (const RangeId id : directory.ordered()) awaited.insert(directory.find_range(id)->order.other);
  std::vector<sharding::RangeCondition> ranges;
  for (const sharding::RangeMap::Span& span : directory.range_map().spans({})) {
    const RangeDescriptor& row = *directory.find_range(span.range);
    const RangeFacts* led = facts.led(row);
    const auto known = facts.ranges->find(row.id);
    const RangeFacts last = known != facts.ranges->end() ? known->second : RangeFacts{};
    const uint64_t age_ms = facts.wall_ms - std::min(facts.wall_ms, row.decision.time_ms);
    const bool settled = age_ms >= facts.settings->settle_time / kMillisecond;
    ranges.push_back(
        {.id = row.id,
         .first_slot = row.first_slot,
         .last_slot = row.last_slot,
         .replicas = sharding::nodes_of(row.members),
         .moving_to = sharding::nodes_of(row.order.members),
         .preferred = row.preferred,
         .busy = row.order.kind != OrderKind::kNone || awaited.contains(row.id),
         .led = led != nullptr,
         .healthy = last.healthy &&
                    std::ranges::all_of(row.members, [&](const auto& member) { return facts.reaches(member.first); }),
         .pinned = row.decision.by_operator && !settled,
         .may_merge = settled,
         .bytes = last.bytes,
         .load = last.load,
         .hot_split = static_cast<uint32_t>(last.hot_split)});
  }
  return ranges;
}

sharding::PlannerOptions planner_options(const PlannerFacts& facts) {
  const ClusterRecord& cluster = *facts.directory->cluster();
  const uint32_t founders = std::max(cluster.initial_nodes, 1u);
  return {.policy = facts.directory->rebalancing(),
          .copies = facts.directory->replication_factor(),
          .balance = facts.settings->balance,
          .split_bytes = facts.settings->split_bytes,
          .split_load = facts.settings->split_load,
          .ranges_min = cluster.ranges,
          .ranges_per_node = (cluster.ranges + founders - 1) / founders};
}

bool holds_replicas(const Directory& directory, NodeId node) {
  return std::ranges::any_of(directory.ranges(),
                             [&](const auto& range) { return range.second.replica_on(node).value != 0; });
}

void update_nodes(const PlannerFacts& facts, DirectoryChange& change) {
  for (auto [id, record] : facts.directory->nodes()) {
    const std::optional<std::string>& zone = facts.node(id).zone;
    if (record.leaves() && !facts.group0->configuration.is_voter(id) && !holds_replicas(*facts.directory, id)) {
      record.membership = Membership::kGone;
      change.events.push_back(fmt::format("node {} has left the cluster", id.value));
    } else if (zone && *zone != record.zone) {
      record.zone = *zone;
    } else {
      continue;
    }
    change.nodes.push_back(std::move(record));
  }
}

// A range of the first version has no mark rows once it has had a collection.
bool marks_differ(uint64_t counter, uint64_t other) {
  return counter != 0 && other != 0 && (counter >= kMarkedVersions) != (other >= kMarkedVersions);
}
}  // namespace

Director::Progress& Director::progress_of(RangeId range, uint64_t serial) {
  Progress& progress = progress_[range];
  if (progress.serial < serial) progress = {serial, kNever, {}};
  return progress;
}

void Director::carried_out(const Request& report) {
  Progress& progress = progress_of(report.range, report.serial);
  if (progress.serial == report.serial) progress.done[report.node] = report.position;
}

void Director::conclude(const PlannerFacts& facts, const RangeDescriptor& row, RangeEdits& edits) {
  const RangeDescriptor* other = facts.directory->find_range(row.order.other);
  if (row.order.kind == OrderKind::kFreeze) {
    if (other != nullptr && row.first_slot < other->first_slot) conclude_merge(facts, row, *other, edits);
    return;
  }
  if (progress_of(row.id, row.serial).done.empty()) return;
  if (row.order.kind == OrderKind::kSplit) {
    auto [left, right] = sharding::after_split(row);
    edits.put(std::move(left));
    return edits.put(std::move(right));
  }
  RangeDescriptor moved = sharding::after_move(row);
  const bool merges = other != nullptr && other->order.kind == OrderKind::kNone &&
                      !edits.change.ranges.contains(other->id) && other->last_slot + 1 == row.first_slot &&
                      sharding::nodes_of(other->members) == sharding::nodes_of(moved.members);
  merges ? edits.freeze(*other, moved) : edits.put(std::move(moved));
}

// The log of group 0 alone decides whether two frozen ranges merge or thaw.
void Director::conclude_merge(const PlannerFacts& facts, const RangeDescriptor& left, const RangeDescriptor& right,
                              RangeEdits& edits) {
  Progress &first = progress_of(left.id, left.serial), &second = progress_of(right.id, right.serial);
  first.since = std::min(first.since, facts.now);
  std::string hindrance;
  storage::AppliedPosition last;
  for (const auto& [node, replica] : left.members) {
    if (!first.done.contains(node) || !second.done.contains(node)) {
      if (facts.now < first.since + kFrozenAtMost) return;
      hindrance = fmt::format("node {} was not ready for the merge in time", node.value);
      break;
    }
    const storage::AppliedPosition &a = first.done.at(node), &b = second.done.at(node);
    last.index = std::max({last.index, a.index, CAIRN_PLANTED("merge-begins-too-low") ? a.index : b.index});
    last.term = std::max({last.term, a.term, b.term});
    if (marks_differ(a.version_counter, b.version_counter))
      hindrance = "only one of the two has collections of the first format, so they cannot merge";
  }
  if (!hindrance.empty()) {
    for (const RangeDescriptor* row : {&left, &right}) edits.move(*row, sharding::nodes_of(row->members), hindrance);
    return;
  }
  edits.put(sharding::after_merge(left, right, edits.new_id(), last.index.next(), last.term));
  edits.change.ranges[left.id] = edits.change.ranges[right.id] = std::nullopt;
}

bool Director::plan_is_due(const PlannerFacts& facts, const std::vector<sharding::NodeCondition>& nodes) {
  const bool news = facts.ranges_version != planned_facts_ && facts.now >= planned_at_ + kPlanAfterFacts;
  if (!news && facts.now < planned_at_ + kPlanAtLeastEvery && planned_rows_ == facts.directory->ranges_version() &&
      planned_nodes_ == nodes)
    return false;
  planned_at_ = facts.now;
  planned_rows_ = facts.directory->ranges_version();
  planned_facts_ = facts.ranges_version;
  planned_nodes_ = nodes;
  return true;
}

DirectoryChange Director::next(const PlannerFacts& facts) {
  const Directory& directory = *facts.directory;
  RangeEdits edits(facts, false);
  std::erase_if(progress_, [&](const auto& entry) { return !directory.ordered().contains(entry.first); });
  for (const RangeId id : directory.ordered()) conclude(facts, *directory.find_range(id), edits);
  update_nodes(facts, edits.change);
  if (!edits.change.empty()) return std::move(edits.change);

  sharding::ClusterFacts cluster{node_conditions(facts), {}};
  if (!plan_is_due(facts, cluster.nodes)) return {};
  cluster.ranges = range_conditions(facts);
  for (const sharding::Order& order : sharding::plan(cluster, planner_options(facts))) {
    const RangeDescriptor& row = *directory.find_range(order.range);
    switch (order.kind) {
      case sharding::Order::Kind::kMove: edits.move(row, order.nodes, order.reason); break;
      case sharding::Order::Kind::kSplit: edits.split(row, order.slot, order.reason); break;
      case sharding::Order::Kind::kMerge: edits.merge(*directory.find_range(order.left), row, order.reason); break;
      case sharding::Order::Kind::kLead: edits.prefer(row, order.nodes.front(), order.reason); break;
    }
  }
  return std::move(edits.change);
}

}  // namespace cairn::server
