#include "server/cluster/planner/range_director.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "base/plant.h"
#include "server/cluster/planner/feed_grants.h"
#include "server/cluster/planner/gathered_leaders.h"
#include "server/cluster/planner/keyspace_grants.h"
#include "server/cluster/planner/leader_zones.h"
#include "server/cluster/planner/quorum_loss_planner.h"
#include "server/cluster/planner/range_change_orders.h"
#include "server/cluster/state/key_move.h"
#include "server/cluster/state/replication_rules.h"
#include "server/replica/evaluation/data_entry.h"
#include "sharding/range_orders.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {
using sharding::RangeDescriptor;
using OrderKind = sharding::RangeOrder::Kind;
using NodeRole = sharding::NodeCondition::Role;

constexpr uint32_t kSplitsAtOnce = 4;
constexpr Duration kFrozenAtMost = kSecond, kPreparesAtMost = 10 * kSecond;
// The minimum length of a merge's prepare phase. It lets all nodes learn of the merge, and lets a FLUSHDB that began
// earlier reach both ranges.
constexpr Duration kPreparesAtLeast = 100 * kMillisecond;
constexpr Duration kFirstMergePause = kSecond, kLongestMergePause = 3600 * kSecond;
constexpr Duration kMoveWaitsAtMost = 60 * kSecond;  // How long a move waits for an unreachable destination.
constexpr Duration kUnfitAfter = kSecond, kFitAfter = 5 * kSecond;
constexpr Duration kPlanAfterFacts = 200 * kMillisecond;
constexpr Duration kPlanAtLeastEvery = 5 * kSecond;
// Both planning intervals grow in proportion to the number of ranges divided by this.
constexpr size_t kRangesAPause = 500;

std::vector<sharding::NodeCondition> node_states_for_placement(const PlannerFacts& facts) {
  std::vector<sharding::NodeCondition> nodes;
  for (const auto& [id, record] : facts.directory->nodes()) {
    const PlannedNode& node = facts.node(id);
    NodeRole role = record.membership == Membership::kDrained ? NodeRole::kDrained : NodeRole::kUp;
    if (record.leaves()) role = NodeRole::kLeaving;
    if (facts.is_dead(id) || record.membership == Membership::kLost) role = NodeRole::kDead;
    // A node gets no replicas until its zone and machine are recorded.
    const bool takes = facts.reaches(id) && node.has_room && !node.leaving && node.is_located_by(record);
    nodes.push_back({id, record.zone, role, takes, node.silent_for >= kMoveWaitsAtMost || !node.has_room,
                     record.machine, node.room_bytes, node.disk_bytes});
    nodes.back().loop_is_full = node.loop_is_full;
  }
  return nodes;
}

// Keeps the nodes of a wholly unreachable site from counting as dead. The site may only be partitioned and still accept
// writes, so its replicas must not be replaced.
std::vector<sharding::NodeCondition> treat_partitioned_sites_as_up(std::vector<sharding::NodeCondition> nodes,
                                                                   const PlannerFacts& facts) {
  for (sharding::NodeCondition& node : nodes) {
    const auto speaks_for_it = [&](const auto& other) { return other.zone == node.zone && facts.reaches(other.id); };
    if (node.role == NodeRole::kDead && !facts.directory->nodes().at(node.id).leaves() &&
        std::ranges::none_of(nodes, speaks_for_it))
      node.role = NodeRole::kUp;
  }
  return nodes;
}

// The placement planner works with hash slots. So a range of an ordered keyspace is given two artificial slots, or one
// if it cannot split.
void assign_artificial_slots(sharding::RangeCondition& range, size_t range_index, bool can_split) {
  range.first_slot = static_cast<uint32_t>(2 * range_index);
  range.last_slot = range.first_slot + (can_split ? 1 : 0);
  if (range.hot_split != 0) range.hot_split = range.last_slot;
}

void append_keyspace_range_conditions(const PlannerFacts& facts, KeyspaceId keyspace,
                                      std::vector<sharding::RangeCondition>& ranges) {
  const Directory& directory = *facts.directory;
  std::set<RangeId> awaited;  // The ranges to whose nodes a neighbour is moving in order to merge.
  for (const RangeId id : directory.with_orders()) awaited.insert(directory.find_range(id)->order.other);
  const auto spans = directory.range_map().spans(keyspace);
  // Leaders do not follow the temporary load of an import or a restore.
  const bool follows_clients = facts.settings->follow_clients && directory.import_of(keyspace) == 0;
  const TwoZones zones = two_zones_of(facts);
  const sharding::ZoneQuotas quotas = zones.quotas(keyspace);
  const std::vector<std::string> leader_zones = zones.leader_zones(keyspace);
  for (const sharding::RangeMap::Span& span : spans) {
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
         .hot_split = static_cast<uint32_t>(last.hot_split),
         .was_split = row.generation > 1 && row.made_from.empty(),
         .clients_node = follows_clients ? last.clients.node : NodeId{},
         .clients_zone = follows_clients ? last.clients.zone : "",
         .leader_zones = leader_zones,
         .quotas = quotas,
         .leader = last.leader});
    if (!is_ordered(keyspace)) continue;
    const bool has_room = spans.size() + directory.with_orders().size() + kSplitsAtOnce < sharding::kSlots;
    assign_artificial_slots(ranges.back(), ranges.size() - 1, has_room && sharding::splits_at(row, 0, last.middle));
  }
}

// Groups the ranges for planning. Single-range keyspaces with the same replication factor form one group, so that they
// are spread over the nodes.
std::map<KeyspaceId, std::vector<sharding::RangeCondition>> group_ranges_for_placement(const PlannerFacts& facts) {
  std::map<KeyspaceId, std::vector<sharding::RangeCondition>> plans;
  std::map<uint32_t, KeyspaceId> first_whole;
  for (const auto& [id, record] : facts.directory->keyspaces()) {
    const bool whole = is_default(id) ? facts.directory->whole()
                                      : record.sharding == Sharding::kWhole &&
                                            record.replication.protocol != consensus::Protocol::kSites;
    append_keyspace_range_conditions(
        facts, id,
        plans[whole ? first_whole.try_emplace(facts.directory->replication_factor(id), id).first->second : id]);
  }
  return plans;
}

sharding::PlannerOptions planner_options(const PlannerFacts& facts, KeyspaceId keyspace) {
  const ClusterRecord& cluster = *facts.directory->cluster();
  const uint32_t founders = std::max(cluster.initial_nodes, 1u);
  const uint32_t ranges = facts.directory->first_ranges(keyspace);
  // The keyspaces of a key move are only repaired: a new replica of the source has no record of earlier changes.
  const bool is_copied = facts.directory->key_moves().holds_ranges_of(keyspace);
  return {.policy = is_copied ? sharding::Rebalancing::kFixed : facts.directory->rebalancing(keyspace),
          .copies = facts.directory->replication_factor(keyspace),
          .balance = facts.settings->balance && !is_copied,
          .split_bytes = facts.settings->split_bytes,
          .split_load = facts.settings->split_load,
          .ranges_min = facts.directory->ranges_min(keyspace),
          .ranges_per_node = (ranges + founders - 1) / founders,
          .moves_per_node = facts.settings->moves.per_node,
          .reshapes_max = kSplitsAtOnce,
          .ranges_idle = std::min(ranges, kUsualRanges),
          .splits_up_to_min = facts.directory->keyspace(keyspace).ranges_min != 0,
          .ring_only = is_placed_by_ring_only(facts.directory->keyspace(keyspace))};
}

// An import or a restore is about to make its keyspace large, so its own commands are no reason for a merge.
std::optional<sharding::Traffic> traffic_pattern_for_planning(const PlannerFacts& facts, KeyspaceId keyspace) {
  const std::optional<WorkloadHistory::Verdict> verdict = facts.traffic_of(keyspace);
  if (!verdict) return std::nullopt;
  sharding::Traffic traffic = verdict->traffic;
  if ((traffic.mostly_crosses || traffic.steady_writes || traffic.keeps_crossing) &&
      facts.directory->import_of(keyspace) != 0)
    traffic.mostly_crosses = traffic.steady_writes = traffic.keeps_crossing = false;
  return traffic;
}

// Stores in the system range which keyspaces get multi-slot commands. Their ranges split at a larger size, and that
// must survive a restart of all nodes.
void record_multi_slot_keyspaces(const PlannerFacts& facts, DirectoryChange& change) {
  std::set<KeyspaceId> crossing;
  for (const auto& [id, record] : facts.directory->keyspaces()) {
    if (const auto verdict = facts.traffic_of(id); verdict && verdict->traffic.crosses) crossing.insert(id);
  }
  if (crossing != facts.directory->cluster()->crossing)
    change.cluster.emplace(*facts.directory->cluster()).crossing = std::move(crossing);
}

bool holds_replicas(const Directory& directory, NodeId node) {
  return std::ranges::any_of(directory.ranges(),
                             [&](const auto& range) { return range.second.replica_on(node).value != 0; });
}

void plan_node_exit_or_location_update(const PlannerFacts& facts, DirectoryChange& change) {
  for (auto [id, record] : facts.directory->nodes()) {
    const PlannedNode& node = facts.node(id);
    if (record.leaves() && !facts.group0->configuration.is_voter(id) && !holds_replicas(*facts.directory, id)) {
      record.membership = Membership::kGone;
      change.events.push_back(fmt::format("node {} has left the cluster", id.value));
    } else if (node.zone && !node.is_located_by(record)) {
      record.zone = *node.zone;
      record.machine = node.machine;
    } else {
      continue;
    }
    change.nodes.push_back(std::move(record));
  }
}

void apply_placement_order(const sharding::Order& order, const PlannerFacts& facts, RangeChangeOrders& edits) {
  const RangeDescriptor& row = *facts.directory->find_range(order.range);
  const bool by_key = is_ordered(row.keyspace_id);
  if (const KeyMoves& moves = facts.directory->key_moves();
      moves.running && moves.holds_ranges_of(row.keyspace_id) && order.kind != sharding::Order::Kind::kLead &&
      (order.kind != sharding::Order::Kind::kMove || moves.running->holds_clients()))
    return;
  switch (order.kind) {
    case sharding::Order::Kind::kMove: return edits.plan_replica_move(row, order.nodes, order.reason);
    case sharding::Order::Kind::kSplit:
      return edits.plan_split(row, by_key ? 0 : order.slot, by_key ? facts.ranges->at(row.id).middle : "",
                              order.reason);
    case sharding::Order::Kind::kMerge: {
      const RangeDescriptor& left = *facts.directory->find_range(order.left);
      if (!why_move_breaks_zone_quotas(facts, row.id, sharding::nodes_of(left.members)).empty()) return;
      return edits.plan_merge(left, row, order.reason);
    }
    case sharding::Order::Kind::kLead: return edits.set_preferred_leader(row, order.nodes.front(), order.reason);
  }
}

// A range of the first version has no mark rows once it has had a collection.
bool only_one_uses_marked_versions(uint64_t counter, uint64_t other) {
  return counter != 0 && other != 0 && (counter >= kMarkedVersions) != (other >= kMarkedVersions);
}
}  // namespace

RangeDirector::Progress& RangeDirector::get_or_reset_order_progress(RangeId range, uint64_t serial) {
  Progress& progress = progress_[range];
  if (progress.serial < serial) progress = {serial, kNever, {}};
  return progress;
}

void RangeDirector::record_order_completion(const Request& report) {
  Progress& progress = get_or_reset_order_progress(report.range, report.serial);
  if (progress.serial == report.serial) progress.done[report.node] = report.position;
}

// Whether a move is complete. With consensus one report is enough. In an eventually consistent range each replica has
// its own log, and reports separately that it has fetched the data.
bool RangeDirector::is_move_complete(const PlannerFacts& facts, const RangeDescriptor& row) {
  const auto& done = get_or_reset_order_progress(row.id, row.serial).done;
  if (!consensus::is_convergent(row.keyspace_id)) return !done.empty();
  const auto excused = [&](const auto& member) {
    return done.contains(member.first) || (!facts.reaches(member.first) && std::ranges::count(row.members, member) > 0);
  };
  // The operator has given up such a node, and its replica can be replaced only after this move.
  const auto may_report = [&](const auto& member) {
    const auto node = facts.directory->nodes().find(member.first);
    return facts.reaches(member.first) || node == facts.directory->nodes().end() || !node->second.is_written_off ||
           consensus::protocol_of(row.keyspace_id) != consensus::Protocol::kSites;
  };
  return 2 * done.size() > static_cast<size_t>(std::ranges::count_if(row.order.members, may_report)) &&
         std::ranges::all_of(row.order.members, excused);
}

// True: the moves that have ended are not recorded yet, because more of them are about to end.
bool RangeDirector::should_wait_to_batch_moves(const PlannerFacts& facts) {
  if (facts.gather_moves_for == 0) return false;
  size_t moves = 0, ended = 0;
  for (const RangeId id : facts.directory->with_orders()) {
    const RangeDescriptor& row = *facts.directory->find_range(id);
    if (row.order.kind != OrderKind::kMove) continue;
    ++moves;
    ended += is_move_complete(facts, row) ? 1 : 0;
  }
  gathering_since_ = ended == 0 ? kNever : std::min(gathering_since_, facts.now);
  const bool gathers = ended != 0 && ended < moves && facts.now < gathering_since_ + facts.gather_moves_for;
  if (!gathers) gathering_since_ = kNever;
  return gathers;
}

void RangeDirector::finalize_range_change_if_done(const PlannerFacts& facts, const RangeDescriptor& row,
                                                  RangeChangeOrders& edits) {
  const RangeDescriptor* other = facts.directory->find_range(row.order.other);
  if (row.order.merges()) {
    if (other != nullptr && row.start_key < other->start_key) advance_finish_or_abort_merge(facts, row, *other, edits);
    return;
  }
  if (!is_move_complete(facts, row)) return;
  if (row.order.kind == OrderKind::kSplit) {
    auto [left, right] = sharding::after_split(row);
    edits.put(std::move(left));
    return edits.put(std::move(right));
  }
  RangeDescriptor moved = sharding::after_move(row);
  const bool merges = other != nullptr && other->order.kind == OrderKind::kNone &&
                      !edits.change.ranges.contains(other->id) && other->end_key == row.start_key &&
                      sharding::nodes_of(other->members) == sharding::nodes_of(moved.members);
  merges ? edits.plan_merge_prepare_or_freeze(*other, moved) : edits.put(std::move(moved));
}

// The log of the system range alone decides whether two prepared ranges freeze, and whether two frozen ones merge or
// thaw.
void RangeDirector::advance_finish_or_abort_merge(const PlannerFacts& facts, const RangeDescriptor& left,
                                                  const RangeDescriptor& right, RangeChangeOrders& edits) {
  Progress &first = get_or_reset_order_progress(left.id, left.serial),
           &second = get_or_reset_order_progress(right.id, right.serial);
  first.since = std::min(first.since, facts.now);
  const bool prepares = left.order.kind == OrderKind::kPrepareMerge;
  std::string hindrance;
  storage::AppliedPosition last;
  for (const auto& [node, replica] : left.members) {
    if (!first.done.contains(node) || !second.done.contains(node)) {
      if (facts.now < first.since + (prepares && facts.reaches(node) ? kPreparesAtMost : kFrozenAtMost)) return;
      hindrance = fmt::format("node {} was not ready for the merge in time", node.value);
      break;
    }
    const storage::AppliedPosition &a = first.done.at(node), &b = second.done.at(node);
    last.index = std::max({last.index, a.index, CAIRN_PLANTED("merge-begins-too-low") ? a.index : b.index});
    last.term = std::max({last.term, a.term, b.term});
    if (only_one_uses_marked_versions(a.version_counter, b.version_counter))
      hindrance = "only one of the two has collections of the first format, so they cannot merge";
  }
  if (left.index_version != right.index_version) hindrance = "the two do not have the same indexes yet";
  if (left.feed != right.feed) hindrance = "the two do not have the same feed yet";
  if (!hindrance.empty()) {
    MergePause& pause = merge_pauses_[left.id];
    pause.length = std::clamp(2 * pause.length, kFirstMergePause, kLongestMergePause);
    pause.until = facts.now + pause.length;
    for (const RangeDescriptor* row : {&left, &right})
      edits.plan_replica_move(*row, sharding::nodes_of(row->members), hindrance);
    return;
  }
  if (prepares) {
    if (facts.now >= first.since + kPreparesAtLeast) edits.plan_merge_prepare_or_freeze(left, right);
    return;
  }
  edits.put(sharding::after_merge(left, right, edits.allocate_range_id(), last.index.next(), last.term));
  edits.change.ranges[left.id] = edits.change.ranges[right.id] = std::nullopt;
}

void RangeDirector::update_leader_eligibility(const PlannerFacts& facts, std::vector<sharding::NodeCondition>& nodes) {
  // What this node has seen in an earlier term as leader of the system range is outdated.
  if (facts.now > std::exchange(judged_at_, facts.now) + kFitAfter) fitness_.clear();
  for (sharding::NodeCondition& node : nodes) {
    const bool can_lead = facts.can_lead(node.id);
    Fitness& known = fitness_.try_emplace(node.id, can_lead, facts.now).first->second;
    if (can_lead == known.may_lead || facts.now >= known.confirmed_at + (can_lead ? kFitAfter : kUnfitAfter))
      known = {can_lead, facts.now};
    node.may_lead = known.may_lead;
  }
}

bool RangeDirector::begin_planning_if_due(const PlannerFacts& facts,
                                          const std::vector<sharding::NodeCondition>& nodes) {
  const Duration pause = (facts.ranges_version != planned_facts_ ? kPlanAfterFacts : kPlanAtLeastEvery) *
                         std::max<size_t>(1, facts.directory->ranges().size() / kRangesAPause);
  if (facts.now < planned_at_ + pause && planned_rows_ == facts.directory->ranges_version() && planned_nodes_ == nodes)
    return false;
  planned_at_ = facts.now;
  planned_rows_ = facts.directory->ranges_version();
  planned_facts_ = facts.ranges_version;
  planned_nodes_ = nodes;
  return true;
}

DirectoryChange RangeDirector::plan_range_changes(const PlannerFacts& facts) {
  const Directory& directory = *facts.directory;
  RangeChangeOrders edits(facts, false);
  std::erase_if(progress_, [&](const auto& entry) { return !directory.with_orders().contains(entry.first); });
  const bool gathers = should_wait_to_batch_moves(facts);
  for (const RangeId id : directory.with_orders()) {
    const RangeDescriptor& row = *directory.find_range(id);
    if (!gathers || row.order.kind != OrderKind::kMove) finalize_range_change_if_done(facts, row, edits);
  }
  plan_node_exit_or_location_update(facts, edits.change);
  if (!edits.change.empty()) return std::move(edits.change);

  sharding::ClusterFacts cluster{node_states_for_placement(facts), {}};
  update_leader_eligibility(facts, cluster.nodes);
  if (!begin_planning_if_due(facts, cluster.nodes)) return {};
  plan_shrinking_quorumless_ranges(directory, edits);
  if (edits.change.empty()) restart_feeds_after_data_loss(facts, edits.change);
  if (edits.change.empty()) propagate_keyspace_rules_to_ranges(directory, edits);
  if (!edits.change.empty()) return std::move(edits.change);
  record_multi_slot_keyspaces(facts, edits.change);
  forget_gathering_of_deleted_keyspaces(directory, edits.change);
  std::erase_if(merge_pauses_, [&](const auto& pause) { return directory.find_range(pause.first) == nullptr; });
  for (auto& [keyspace, ranges] : group_ranges_for_placement(facts)) {
    for (sharding::RangeCondition& range : ranges) {
      const auto pause = merge_pauses_.find(range.id);
      range.merge_failed = pause != merge_pauses_.end() && facts.now < pause->second.until;
    }
    cluster.ranges = std::move(ranges);
    cluster.traffic = traffic_pattern_for_planning(facts, keyspace);
    const bool sites = consensus::protocol_of(keyspace) == consensus::Protocol::kSites;
    cluster.nodes = sites ? treat_partitioned_sites_as_up(planned_nodes_, facts) : planned_nodes_;
    plan_leader_gathering(facts, keyspace, cluster, edits.change);
    for (const sharding::Order& order : sharding::plan(cluster, planner_options(facts, keyspace)))
      apply_placement_order(order, facts, edits);
  }
  return std::move(edits.change);
}

}  // namespace cairn::server
