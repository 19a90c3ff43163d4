#include "server/cluster/planner/cluster_planner.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "base/plant.h"
#include "server/cluster/backups/partial_loads.h"
#include "server/cluster/planner/leader_zones.h"
#include "server/cluster/state/primary_zone.h"
#include "server/cluster/zones/standby_marks.h"
#include "server/cluster/zones/system_voters.h"
#include "sharding/crowding.h"
#include "sharding/placement.h"
#include "sharding/range_orders.h"

namespace cairn::server {
namespace {
constexpr char kStoredSettingsKey = 't';
constexpr size_t kSystemVotersMax = 5;
constexpr uint64_t kPromotionLag = 128;  // entries a learner may be behind when it becomes a voter
// A node is advertised in the slot map again after it has been reachable for this long.
constexpr Duration kOwnerBack = 3 * kSecond;

constexpr size_t kSystemVotersKept = 3;  // A voter of the system range is demoted only if this many others remain.
constexpr Duration kTransferPause = 2 * kSecond;
constexpr sharding::SlotMapPolicy kOwners{.return_after = kOwnerBack};

// Whether the node should not be a voter of the system range, because it is unknown, leaving or dead.
bool is_ineligible_system_voter(const PlannerFacts& facts, NodeId node) {
  const auto record = facts.directory->nodes().find(node);
  if (record == facts.directory->nodes().end()) return true;
  return record->second.leaves() || facts.is_dead(node);
}

bool is_peer_caught_up(const PlannerFacts& facts, const consensus::PeerStatus& peer) {
  return !peer.snapshotting && !peer.suspect && facts.reaches(peer.member.node) && peer.match.value != 0 &&
         peer.match.value + kPromotionLag >= facts.group0->commit.value;
}

void move_member_between_lists(consensus::Member member, std::vector<consensus::Member>& from,
                               std::vector<consensus::Member>& to) {
  std::erase(from, member);
  to.insert(std::ranges::upper_bound(to, member), member);
}

// Counts the other eligible voters that share the zone or the machine of `node`, ignoring the voter `departing_voter`.
sharding::Crowding count_colocated_voters(const PlannerFacts& facts, NodeId node, NodeId departing_voter = {}) {
  const auto& nodes = facts.directory->nodes();
  sharding::Crowding found;
  if (!nodes.contains(node)) return found;
  for (const consensus::Member& voter : facts.group0->configuration.voters) {
    if (voter.node != node && voter.node != departing_voter && !is_ineligible_system_voter(facts, voter.node))
      found.add(nodes.at(node), nodes.at(voter.node));
  }
  return found;
}

// Chooses the learner to promote in place of `going`. Among those that have caught up and satisfy `may_vote`, it is the
// one that shares its zone and machine with the fewest voters.
template <class Predicate>
std::optional<consensus::Member> best_learner_to_promote(const PlannerFacts& facts, Predicate may_vote,
                                                         NodeId departing_voter = {}) {
  std::optional<consensus::Member> best;
  for (const consensus::PeerStatus& peer : facts.group0->peers) {
    const NodeId node = peer.member.node;
    if (peer.voter || is_ineligible_system_voter(facts, node) || !is_peer_caught_up(facts, peer) || !may_vote(node))
      continue;
    if (!best || count_colocated_voters(facts, node, departing_voter) <
                     count_colocated_voters(facts, best->node, departing_voter))
      best = peer.member;
  }
  return best;
}

// Swaps a voter with a learner if that spreads the voters over more zones or machines. This happens only while all
// voters are caught up.
std::optional<consensus::ChangeConfig> voter_swap_for_diversity(const PlannerFacts& facts, bool within_zones = false) {
  const consensus::Configuration& configuration = facts.group0->configuration;
  const auto lags = [&](const consensus::PeerStatus& peer) { return peer.voter && !is_peer_caught_up(facts, peer); };
  if (std::ranges::any_of(facts.group0->peers, lags)) return std::nullopt;
  const auto may_vote = [&](NodeId node) {
    const NodeRecord& record = facts.directory->nodes().at(node);
    const PlannedNode& seen = facts.node(node);
    return record.membership == Membership::kUp && seen.has_room && !seen.leaving && seen.is_located_by(record);
  };
  const auto crowding = [&](const consensus::Member& voter) { return count_colocated_voters(facts, voter.node); };
  std::vector<consensus::Member> crowded = configuration.voters;
  std::erase_if(crowded, [&](const consensus::Member& voter) {
    return voter.node == facts.self || crowding(voter) == sharding::Crowding();
  });
  std::ranges::stable_sort(crowded, std::ranges::greater(), crowding);
  for (const consensus::Member& going : crowded) {
    const auto may_replace = [&](NodeId node) {
      const auto& nodes = facts.directory->nodes();
      return may_vote(node) && (!within_zones || nodes.at(node).zone == nodes.at(going.node).zone);
    };
    const auto coming = best_learner_to_promote(facts, may_replace, going.node);
    if (!coming || count_colocated_voters(facts, coming->node, going.node) >= crowding(going)) continue;
    consensus::ChangeConfig change{configuration.voters, configuration.learners};
    move_member_between_lists(*coming, change.learners, change.voters);
    move_member_between_lists(going, change.voters, change.learners);
    return change;
  }
  return std::nullopt;
}

// None: the cluster has no primary zone that could hold the majority.
std::optional<VoterChange> voter_change_for_primary_zone(const PlannerFacts& facts) {
  const sharding::ZoneQuotas zones = two_zones_of(facts).quotas();
  if (!zones.applies() || CAIRN_PLANTED("system-range-ignores-primary")) return std::nullopt;
  std::vector<SystemMember> members;
  for (const auto& [id, record] : facts.directory->nodes()) {
    const auto& peers = facts.group0->peers;
    const auto peer = std::ranges::find(peers, id, [](const consensus::PeerStatus& one) { return one.member.node; });
    members.push_back({.node = id,
                       .zone = record.zone,
                       .votes = facts.group0->configuration.is_voter(id),
                       .leads = id == facts.self,
                       .is_eligible = !is_ineligible_system_voter(facts, id),
                       .is_caught_up = id == facts.self || (peer != peers.end() && is_peer_caught_up(facts, *peer)),
                       .machine_mates = count_colocated_voters(facts, id).machine_mates});
  }
  return next_voter_change_for_zones(members, zones);
}

// A learner that has caught up becomes a voter, up to five. A voter that leaves or is silent for long becomes a
// learner. Both happen in one change, so that the group never has fewer voters, or a higher majority, than it needs to.
std::optional<consensus::ChangeConfig> next_system_voter_change(const PlannerFacts& facts) {
  const consensus::Configuration& configuration = facts.group0->configuration;
  consensus::ChangeConfig change{configuration.voters, configuration.learners};
  if (const std::optional<VoterChange> zoned = voter_change_for_primary_zone(facts)) {
    if (const auto* coming = configuration.find(zoned->promoted))
      move_member_between_lists(*coming, change.learners, change.voters);
    if (const auto* going = configuration.find(zoned->demoted))
      move_member_between_lists(*going, change.voters, change.learners);
    return change.voters == configuration.voters ? voter_swap_for_diversity(facts, true) : std::optional(change);
  }
  const auto count = [&](auto holds) {
    return static_cast<size_t>(std::ranges::count_if(change.voters, holds, &consensus::Member::node));
  };
  const auto coming = best_learner_to_promote(facts, [](NodeId) { return true; });
  if (coming && count([&](NodeId node) { return !is_ineligible_system_voter(facts, node); }) < kSystemVotersMax)
    move_member_between_lists(*coming, change.learners, change.voters);
  const auto staying = static_cast<size_t>(
      std::ranges::count_if(facts.directory->nodes(), [](const auto& node) { return !node.second.leaves(); }));
  const size_t others = change.voters.size() - 1;
  const auto going = std::ranges::find_if(configuration.voters, [&](const consensus::Member& voter) {
    const size_t heard = count([&](NodeId node) { return node != voter.node && facts.reaches(node); });
    return voter.node != facts.self && is_ineligible_system_voter(facts, voter.node) && 2 * heard > others;
  });
  if (going != configuration.voters.end() && others >= std::min(kSystemVotersKept, staying))
    move_member_between_lists(*going, change.voters, change.learners);
  return change.voters == configuration.voters ? voter_swap_for_diversity(facts) : std::optional(change);
}

// Every member is at least a learner of the system range. One change at a time. None: the membership is as it should
// be.
std::optional<consensus::ChangeConfig> next_system_membership_change(const PlannerFacts& facts) {
  const consensus::Configuration& configuration = facts.group0->configuration;
  if (configuration.joint()) return std::nullopt;
  consensus::ChangeConfig change{configuration.voters, configuration.learners};
  for (const auto& [id, record] : facts.directory->all_nodes()) {
    const bool gone = record.membership == Membership::kGone;
    const consensus::Member member{id, ReplicaId{id.value}};
    if (!gone && configuration.find(id) == nullptr) {
      move_member_between_lists(member, change.voters, change.learners);
      return change;
    }
    if (facts.directory->cluster()->given_up.contains(id) && configuration.is_voter(id))
      move_member_between_lists(member, change.voters, change.learners);
    // A removed node stays a learner while it is reachable, so that it learns of its removal from the log.
    if (gone && !facts.reaches(id) && std::erase(change.learners, member) > 0) return change;
  }
  return change.voters != configuration.voters ? change : next_system_voter_change(facts);
}

// The range descriptors of the first release have no preferred leader. This recomputes it from the initial placement.
std::map<RangeId, NodeId> initial_preferred_leaders(const Directory& directory) {
  std::set<NodeId> members;
  for (const auto& [id, range] : directory.ranges()) {
    for (const auto& [node, replica] : range.members) members.insert(node);
  }
  const auto placed = sharding::plan_placement(std::vector(members.begin(), members.end()),
                                               static_cast<uint32_t>(directory.ranges().size()),
                                               directory.cluster()->replication_factor);
  std::map<RangeId, NodeId> preferred;
  for (const auto& [id, range] : directory.ranges())
    preferred.emplace(id, placed.at(preferred.size()).preferred_leader);
  return preferred;
}

bool preferred_leaders_are_assigned(const Directory& directory) {
  return directory.ranges().begin()->second.preferred.value != 0;
}

// Returns the ranges of each keyspace as they will be after `change`. The slot maps are built from them.
std::map<KeyspaceId, std::vector<sharding::RangeFacts>> ranges_by_keyspace_after_change(const DirectoryChange& change,
                                                                                        const PlannerFacts& facts) {
  const Directory& directory = *facts.directory;
  std::vector<const sharding::RangeDescriptor*> rows;
  for (const auto& [id, row] : directory.ranges()) {
    if (!change.ranges.contains(id)) rows.push_back(&row);
  }
  for (const auto& [id, row] : change.ranges) {
    if (row) rows.push_back(&*row);
  }
  std::ranges::sort(rows, {}, &sharding::RangeDescriptor::start_key);
  const auto placed =
      preferred_leaders_are_assigned(directory) ? std::map<RangeId, NodeId>() : initial_preferred_leaders(directory);
  std::map<KeyspaceId, std::vector<sharding::RangeFacts>> all;
  for (const sharding::RangeDescriptor* row : rows) {
    std::vector<sharding::RangeFacts>& ranges = all[row->keyspace_id];
    const bool by_key = is_ordered(row->keyspace_id);
    const auto place = static_cast<uint32_t>(ranges.size());
    ranges.push_back({by_key ? place : row->first_slot, by_key ? place : row->last_slot, row->id,
                      sharding::nodes_of(row->members), placed.contains(row->id) ? placed.at(row->id) : row->preferred,
                      consensus::is_convergent(row->keyspace_id) ? row->preferred : facts.leader_of(row->id)});
  }
  return all;
}

// Only cluster clients read a slot map, and they are told that of `default`.
bool should_lend_slots_to_idle_nodes(const Directory& directory, KeyspaceId keyspace) {
  return is_default(keyspace) && !directory.whole();
}

// Creates the ranges of a new cluster once enough nodes have joined. One log entry holds all their configurations.
PlannedStep plan_initial_ranges(const PlannerFacts& facts) {
  const Directory& directory = *facts.directory;
  const ClusterRecord& cluster = *directory.cluster();
  const size_t wanted = std::min<size_t>(cluster.initial_nodes, kSystemVotersMax);
  if (directory.nodes().size() < cluster.initial_nodes || facts.group0->configuration.voters.size() < wanted) {
    return PlannedStep{};
  }
  std::vector<NodeId> nodes;
  for (const auto& [id, record] : directory.nodes()) nodes.push_back(id);
  const auto placed = sharding::plan_placement(nodes, cluster.ranges, cluster.replication_factor);
  SystemRows step;
  step.rows.emplace_back(slot_map_row_key(), "");
  sharding::SlotMap map;
  map.version = 1;
  for (size_t i = 0; i < placed.size(); ++i) {
    const sharding::PlacedRange& place = placed[i];
    std::vector<std::pair<NodeId, ReplicaId>> members;
    for (const NodeId node : place.replicas) members.emplace_back(node, ReplicaId{members.size() + 1});
    sharding::RangeDescriptor range = sharding::make_slot_range({i + 1}, "default", KeyspaceId{0}, place.first_slot,
                                                                place.last_slot, std::move(members));
    range.whole = cluster.whole;
    range.preferred = place.preferred_leader;
    map.owners.push_back({range.first_slot, range.last_slot, range.id, place.preferred_leader});
    sharding::encode(step.rows.emplace_back(range_row_key(range.id), "").second, range);
  }
  if (should_lend_slots_to_idle_nodes(directory, {})) map.lent = sharding::lend_slots(map, nodes);
  sharding::encode(step.rows.front().second, map);
  step.events = {fmt::format("creating {} ranges on {} nodes", placed.size(), nodes.size())};
  return step;
}

SystemRows plan_level(const Directory& directory, uint32_t level) {
  ClusterRecord cluster = *directory.cluster();
  cluster.level = level;
  return {{{cluster_row_key(), cluster.encode()}}, {fmt::format("the cluster is upgraded to level {}", level)}};
}

// Without this, the first new node in a lost primary zone would start a switchover.
void add_promotion_of_standby_zone(const PlannerFacts& facts, SystemRows& step) {
  const std::optional<std::string> zone = zone_to_promote(facts);
  if (!zone) return;
  StoredSettings settings = facts.directory->settings();
  ++settings.version;
  settings.values.insert_or_assign(std::string(kPrimaryZoneKey), *zone);
  step.rows.emplace_back(std::string(1, kStoredSettingsKey), settings.encode());
  step.events.push_back(fmt::format("zone {} becomes the primary zone of the cluster", *zone));
}

// The new leader's log has grown since the takeover, by indexes that the lost leader may have used for a fence.
std::optional<LogIndex> first_lost_fence_index(const PlannerFacts& facts) {
  if (facts.group0 == nullptr) return std::nullopt;
  const std::vector<consensus::Member>& voters = facts.group0->configuration.voters;
  const auto is_lost = [&](const consensus::Member& voter) { return facts.given_up->contains(voter.node); };
  if (2 * static_cast<size_t>(std::ranges::count_if(voters, is_lost)) < voters.size()) return std::nullopt;
  const LogIndex latest = facts.directory->fence_index_at(facts.group0->last_index);
  return facts.fence_index_at_takeover.value != 0 ? std::min(facts.fence_index_at_takeover, latest) : latest;
}

// A large step is applied in parts, and the ranges open with the row of the cluster. So these rows come first.
void close_partial_keyspaces(const PlannerFacts& facts, std::span<const RecoveredRange> ranges, SystemRows& step) {
  const LoadJudge judge(*facts.directory, first_lost_fence_index(facts), facts.wall_ms);
  const LoadJudge::Verdict verdict = judge.close_partial_keyspaces(ranges);
  step.rows.insert(step.rows.begin(), verdict.rows.begin(), verdict.rows.end());
  step.events.insert(step.events.end(), verdict.events.begin(), verdict.events.end());
}

// Counts, for each node, how many observers reach it. The observers are this node and its reachable peers, and `alive`
// is set to their number.
std::map<NodeId, size_t> count_peers_reaching_each_node(const PlannerFacts& facts, size_t& alive) {
  std::map<NodeId, size_t> heard_by;
  alive = 1;
  for (const auto& [id, node] : facts.nodes) {
    if (!node.reachable) continue;
    ++alive;
    ++heard_by[id];  // This node is an observer too.
    for (const NodeId other : node.hears) {
      if (other != id) ++heard_by[other];
    }
  }
  return heard_by;
}
}  // namespace

PlannedStep Planner::plan_next_step(const PlannerFacts& facts) {
  const Directory& directory = *facts.directory;
  if (!directory.cluster()) {
    if (!facts.bootstrap_check) return {};
    const auto& [cluster, self] = *facts.bootstrap_check;
    return SystemRows{{{cluster_row_key(), cluster.encode()}, {node_row_key(self.id), self.encode()}}};
  }
  // This waits for no other node. A dead one could not even be removed, and an old one is refused by the handshake.
  if (directory.has_old_level()) return plan_level(directory, kBuildLevel);
  if (facts.given_up != nullptr && has_unrecorded_lost_nodes(*facts.given_up, directory)) {
    std::vector<RecoveredRange> recovered;
    DirectoryChange change =
        facts.has_unapplied_writes ? DirectoryChange() : recovery_.plan_recovery_step(facts, &recovered);
    if (change.empty()) return {};
    SystemRows step = encode_change_with_slot_maps(std::move(change), facts);
    add_promotion_of_standby_zone(facts, step);
    close_partial_keyspaces(facts, recovered, step);
    return step;
  }
  const std::optional<consensus::ChangeConfig> members = next_system_membership_change(facts);
  if (directory.ranges().empty()) {
    if (members) return *members;
    return facts.group0->configuration.joint() ? PlannedStep{} : plan_initial_ranges(facts);
  }
  if (auto marks = plan_standby_marks(facts))
    return SystemRows{{{std::string(1, kStandbyMarksRow), std::move(*marks)}}};
  if (auto step = plan_format_level_upgrade(facts)) return std::move(*step);
  DirectoryChange change = plan_clearing_of_replaced_zones(facts);
  if (change.empty() && !directory.foreign()) {
    if (preferred_leaders_are_assigned(directory)) {
      change = director_.plan_range_changes(facts);
    } else {
      for (const auto& [id, node] : initial_preferred_leaders(directory))
        change.ranges[id].emplace(*directory.find_range(id)).preferred = node;
    }
  }
  if (SystemRows rows = encode_change_with_slot_maps(std::move(change), facts); !rows.rows.empty()) return rows;
  if (members) return *members;
  return plan_system_leader_transfer(facts).value_or(PlannedStep{});
}

// Transfers the leadership of the system range if this node is drained, is being decommissioned, is outside the primary
// zone, or cannot bring the standby zone the metadata for which it waits.
std::optional<PlannedStep> Planner::plan_system_leader_transfer(const PlannerFacts& facts) {
  const auto is_up = [&](NodeId node) {
    const auto record = facts.directory->nodes().find(node);
    return record != facts.directory->nodes().end() && record->second.membership == Membership::kUp;
  };
  const TwoZones zones = two_zones_of(facts);
  std::string primary = zones.quotas().primary;
  if (const auto stored = stored_primary_zones(*facts.directory); primary.empty() && !stored.empty())
    primary = stored.front();
  const bool may_stay = is_up(facts.self) && (primary.empty() || zones.is_in(facts.self, primary));
  const std::set<NodeId> closer = nodes_closer_to_waiting_standby(facts);
  if ((may_stay && closer.empty()) || facts.now < transfer_at_) return std::nullopt;
  const consensus::PeerStatus* best = nullptr;
  for (const consensus::PeerStatus& peer : facts.group0->peers) {
    const NodeId node = peer.member.node;
    const bool is_wanted = may_stay ? closer.contains(node) : zones.is_in(node, primary);
    if (is_up(facts.self) && !(is_wanted && facts.can_lead(node))) continue;
    const bool better = is_up(node) || (is_ineligible_system_voter(facts, facts.self) &&
                                        !is_ineligible_system_voter(facts, node) && best == nullptr);
    if (peer.voter && better && is_peer_caught_up(facts, peer)) best = &peer;
  }
  if (best == nullptr) return std::nullopt;
  transfer_at_ = facts.now + kTransferPause;
  return consensus::Transfer{best->member.node};
}

std::optional<PlannedStep> Planner::plan_format_level_upgrade(const PlannerFacts& facts) {
  switch (upgrade_.next_step(facts)) {
    case LevelUpgrade::Step::kNone: break;
    case LevelUpgrade::Step::kWriteEntryToConfirm:
      return SystemRows{{{cluster_row_key(), facts.directory->cluster()->encode()}}};
    case LevelUpgrade::Step::kRaiseLevel: return plan_level(*facts.directory, kBuildLevel);
  }
  return std::nullopt;
}

// Advertised owners change when a node is unreachable from a quorum of nodes, has a full disk, is on probation or is
// drained, and back when that has been over for a while.
std::map<NodeId, sharding::NodeFacts> Planner::update_node_serving_states(const PlannerFacts& facts) {
  const Directory& directory = *facts.directory;
  size_t alive = 0;
  std::map<NodeId, size_t> heard_by = count_peers_reaching_each_node(facts, alive);
  std::map<NodeId, sharding::NodeFacts> states;
  for (const auto& [id, record] : directory.nodes()) {
    const PlannedNode& node = facts.node(id);
    // A node counts as reachable if a majority of the observers reach it, including the node itself.
    const bool reached = id == facts.self || (node.reachable && !node.leaving && 2 * (heard_by[id] + 1) > alive);
    const bool serves = reached && node.has_room && !node.on_probation && record.membership == Membership::kUp;
    const auto [since, fresh] = serving_.try_emplace(id, std::pair(serves, facts.now));
    if (!fresh && since->second.first != serves) since->second = {serves, facts.now};
    states[id] = {serves, facts.now - since->second.second};
  }
  return states;
}

SystemRows Planner::encode_change_with_slot_maps(DirectoryChange change, const PlannerFacts& facts) {
  const Directory& directory = *facts.directory;
  const std::map<NodeId, sharding::NodeFacts> states = update_node_serving_states(facts);
  std::vector<uint64_t> inputs{directory.ranges_version(), directory.slot_map().version};
  for (const auto& [id, state] : states) {
    const bool for_long = state.since >= (state.reachable ? kOwners.return_after : kOwners.down_after);
    inputs.push_back(id.value << 2 | (state.reachable ? 2 : 0) | (for_long ? 1 : 0));
  }
  if (change.empty() && inputs == mapped_) return {};

  SystemRows step{{}, std::move(change.events)};
  for (const auto& [id, row] : change.ranges) {
    if (row) sharding::encode(step.rows.emplace_back(range_row_key(id), "").second, *row);
    if (!row) step.removed.push_back(range_row_key(id));
  }
  for (const NodeRecord& node : change.nodes) step.rows.emplace_back(node_row_key(node.id), node.encode());
  if (change.cluster) step.rows.emplace_back(cluster_row_key(), change.cluster->encode());
  if (change.key_moves) step.rows.emplace_back(key_moves_row_key(), *change.key_moves);
  for (const auto& [id, record] : change.keyspaces) {
    if (record) step.rows.emplace_back(keyspace_row_key(id), record->encode());
    if (!record) step.removed.insert(step.removed.end(), {keyspace_row_key(id), slot_map_row_key(id)});
    if (!record && directory.all_indexes().contains(id)) step.removed.push_back(indexes_row_key(id));
    if (!record && directory.feeds().contains(id)) step.removed.push_back(feed_row_key(id));
  }
  for (const auto& [id, record] : change.indexes) step.rows.emplace_back(indexes_row_key(id), record.encode());
  for (const auto& [id, feed] : change.feeds) step.rows.emplace_back(feed_row_key(id), feed);
  for (const auto& [keyspace, ranges] : ranges_by_keyspace_after_change(change, facts)) {
    sharding::SlotMapPolicy policy = kOwners;
    policy.lends = should_lend_slots_to_idle_nodes(directory, keyspace);
    const auto next = sharding::next_slot_map(directory.slot_map(keyspace), ranges, states, policy);
    if (!next) continue;
    sharding::encode(step.rows.emplace_back(slot_map_row_key(keyspace), "").second, *next);
    if (is_default(keyspace)) step.events.push_back(fmt::format("slot map version {}", next->version));
  }
  if (step.rows.empty()) mapped_ = std::move(inputs);
  return step;
}

}  // namespace cairn::server
