#include "server/cluster/planner/quorum_loss_planner.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/codec.h"
#include "consensus/quorum_rule.h"
#include "server/cluster/planner/index_grants.h"
#include "server/cluster/planner/range_change_orders.h"
#include "server/cluster/state/key_move.h"
#include "server/cluster/zones/two_zones.h"
#include "sharding/range_orders.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {
using sharding::RangeDescriptor;
using Held = std::map<NodeId, std::vector<SurvivingReplica>>;
using HeldAs = SurvivingReplica::State;

constexpr Duration kElectionsAwaited = 30 * kSecond;
// Lost log entries may have allocated range ids, replica ids and serial numbers. A recovery skips this many of each to
// avoid reusing one.
constexpr uint64_t kIdsSkipped = 1000;
constexpr uint8_t kHasAppliedIndex = 0x80;  // This bit of an encoded state says that the index follows.
constexpr uint8_t kMayLackLoadedRows = 0x40;

std::vector<NodeId> without_lost_nodes(std::vector<NodeId> nodes, const std::set<NodeId>& lost) {
  std::erase_if(nodes, [&](NodeId node) { return lost.contains(node); });
  return nodes;
}

bool has_quorums_without_lost_nodes(const std::vector<NodeId>& voters, const std::set<NodeId>& lost,
                                    uint32_t accept_quorum = 0) {
  return consensus::can_elect_and_accept(without_lost_nodes(voters, lost).size(), voters.size(), accept_quorum);
}

// Whether the node has joined but has no replica yet, not even of the system range. Such a node cannot learn of a
// recovery.
bool has_no_replica_yet(NodeId node, const PlannerFacts& facts) {
  return facts.group0 != nullptr && facts.group0->configuration.find(node) == nullptr &&
         std::ranges::none_of(facts.directory->ranges(),
                              [&](const auto& range) { return range.second.replica_on(node).value != 0; });
}

// Whether the surviving replicas' view of a range (`survivor_descriptor`) differs from its stored descriptor in a way
// that no ordinary order could reconcile.
bool contradicts_stored_descriptor(const RangeDescriptor& survivor_descriptor, const RangeDescriptor& row) {
  if (row.generation != survivor_descriptor.generation || row.serial < survivor_descriptor.serial) return true;
  return std::ranges::any_of(survivor_descriptor.members,
                             [&](const auto& member) { return row.replica_on(member.first) != member.second; });
}

// A cancelled move may have to give a replica back to an old member, which never ends if that one is lost.
bool returns_to_lost_node(const RangeDescriptor& row, const std::set<NodeId>& lost) {
  return !row.joining.empty() && row.order.members == row.members && !consensus::is_convergent(row.keyspace_id) &&
         std::ranges::any_of(row.members, [&](const auto& member) { return lost.contains(member.first); });
}

class Rebuild {
 public:
  Rebuild(const PlannerFacts& facts, const Held& held)
      : facts_(facts), directory_(*facts.directory), held_(held), edits_(facts, true) {}

  DirectoryChange run() {
    ClusterRecord& cluster = edits_.change.cluster.emplace(*directory_.cluster());
    look_at_replicas(cluster);
    const sharding::RangeMap map(backed_, newer_);
    for (const auto& [id, row] : directory_.ranges()) {
      if (!map.has(id)) edits_.change.ranges[id] = std::nullopt;
    }
    for (const auto& [keyspace, record] : directory_.keyspaces()) tile(keyspace, map, cluster);
    cancel_orphaned_merges();
    for (const auto& [node, replicas] : held_) {
      for (const SurvivingReplica& replica : replicas) {
        if (!map.has(replica.shape.id)) cluster.dropped.insert(replica.shape.id);
      }
    }
    give_up_nodes(cluster);
    rebuild_global_indexes(directory_, edits_.change);
    promote_standby_zones();
    return std::move(edits_.change);
  }

  const std::vector<RecoveredRange>& recovered() const { return recovered_; }

 private:
  using Source = std::pair<NodeId, const SurvivingReplica*>;

  void look_at_replicas(ClusterRecord& cluster) {
    cluster.last_range = edits_.allocate_range_id();
    for (const auto& [node, replicas] : held_) {
      for (const auto& [state, shape, applied, may_lack_loaded_rows] : replicas) {
        cluster.last_range = std::max({cluster.last_range, shape.id, shape.order.other});
        cluster.last_keyspace = std::max(cluster.last_keyspace, serial_of(shape.keyspace_id));
        last_generation_ = std::max(last_generation_, shape.generation);
        if ((state != HeldAs::kFollows && state != HeldAs::kLeads) ||
            !directory_.keyspaces().contains(shape.keyspace_id))
          continue;
        const RangeDescriptor* row = directory_.find_range(shape.id);
        auto& fence = fences_[{shape.id, shape.generation}];
        fence = std::max(fence, {state == HeldAs::kLeads, shape.fence_index, !may_lack_loaded_rows});
        if (row != nullptr && row->generation == shape.generation) backed_[shape.id] = *row;
        if (state != HeldAs::kLeads) continue;
        if (row == nullptr || contradicts_stored_descriptor(shape, *row) || was_moving(shape, *row))
          newer_.push_back(&shape);
      }
    }
    cluster.last_range.value += kIdsSkipped;
    // If SurvivorCatchUp could not update a replaced replica, that leads beside its successor. The successor is kept.
    std::ranges::stable_sort(newer_, std::ranges::greater(), [](const RangeDescriptor* shape) {
      ReplicaId newest;
      for (const auto& [node, replica] : shape->members) newest = std::max(newest, replica);
      return std::pair(shape->serial, newest);
    });
  }

  // Whether the range lost its quorum during a move. It must continue with its leader's voters alone, because another
  // replica may have applied entries that the leader never received.
  bool was_moving(const RangeDescriptor& shape, const RangeDescriptor& row) const {
    return !row.joining.empty() && !consensus::is_convergent(row.keyspace_id) &&
           !(has_quorums_without_lost_nodes(sharding::nodes_of(shape.members), *facts_.given_up, row.accept_quorum) &&
             has_quorums_without_lost_nodes(sharding::nodes_of(row.members), *facts_.given_up, row.accept_quorum));
  }

  // Without this, the first new node in a lost primary zone would start a switchover.
  void promote_standby_zones() {
    const TwoZones zones(directory_);
    for (auto [id, record] : directory_.keyspaces()) {
      const sharding::ZoneQuotas quotas = zones.quotas(id);
      const auto survives = [&](const auto& node) { return zones.is_in(node.first, quotas.primary); };
      if (!quotas.applies() || record.leader_zones.empty() || std::ranges::any_of(held_, survives)) continue;
      record.leader_zones = {quotas.standby, quotas.primary};
      edits_.change.events.push_back(fmt::format("zone {} becomes the primary zone of keyspace {}", quotas.standby,
                                                 is_default(id) ? "default" : record.name));
      edits_.change.keyspaces[id] = std::move(record);
    }
  }

  void tile(KeyspaceId keyspace, const sharding::RangeMap& map, ClusterRecord& cluster) {
    const KeyspaceRecord& record = directory_.keyspace(keyspace);
    const std::string name = is_default(keyspace) ? "default" : record.name;
    RangeDescriptor gap = is_ordered(keyspace)
                              ? sharding::make_ordered_range({}, name, keyspace, {})
                              : sharding::make_slot_range({}, name, keyspace, 0, sharding::kSlots - 1, {});
    gap.whole = is_default(keyspace) ? directory_.whole() : record.sharding == Sharding::kWhole;
    gap.number = record.number;
    if (!consensus::is_convergent(keyspace)) gap.accept_quorum = record.replication.write_quorum;
    for (const sharding::RangeMap::Span& span : map.spans(keyspace)) {
      const auto newer = std::ranges::find_if(newer_, [&](const RangeDescriptor* shape) {
        return shape->id == span.range && shape->generation == span.generation;
      });
      const RangeDescriptor& range = newer != newer_.end() ? **newer : backed_.at(span.range);
      if (newer != newer_.end()) adopt_leader_view(range);
      const auto& [leads, fence_index, has_loaded_rows] = fences_.at({range.id, range.generation});
      recovered_.push_back({.keyspace = keyspace,
                            .fence_index = fence_index,
                            .has_lost_quorum = !has_quorums_without_lost_nodes(sharding::nodes_of(range.members),
                                                                               *facts_.given_up, range.accept_quorum),
                            .may_lack_loaded_rows = !has_loaded_rows});
      RangeDescriptor before = gap;
      before.end_key = range.start_key;
      gap.start_key = range.end_key;
      if (!is_ordered(keyspace)) {
        before.last_slot = range.first_slot - 1;
        gap.first_slot = range.last_slot + 1;
      }
      fill(std::move(before), cluster);
    }
    fill(std::move(gap), cluster);
  }

  // Overwrites the stored descriptor with the view of the range's leader.
  void adopt_leader_view(RangeDescriptor shape) {
    for (const RangeDescriptor* known : {directory_.find_range(shape.id), &std::as_const(shape)}) {
      if (known == nullptr) continue;
      shape.serial = std::max(shape.serial, known->serial);
      shape.last_replica = std::max(shape.last_replica, known->last_replica);
    }
    shape.serial += kIdsSkipped;
    shape.last_replica.value += kIdsSkipped;
    shape.order.fences = false;
    const std::vector<NodeId> nodes = without_lost_nodes(sharding::nodes_of(shape.members), *facts_.given_up);
    shape.preferred = nodes.front();
    edits_.plan_replica_move(shape, nodes, "its row did not match its surviving replicas");
  }

  // Covers keys for which no current replica has survived, piece by piece, with the newest outdated rows that a node
  // has.
  void fill(RangeDescriptor gap, ClusterRecord& cluster) {
    while (gap.start_key < gap.end_key) {
      const std::vector<Source> sources = outdated_rows_of(gap);
      const auto newest = std::ranges::find_if(
          sources, [&](const Source& source) { return source.second->shape.start_key <= gap.start_key; });
      RangeDescriptor piece = gap;
      const auto end_at = [&](const std::string& key, uint32_t slot) {
        if (key >= piece.end_key) return;
        piece.end_key = key;
        if (!is_ordered(piece.keyspace_id)) piece.last_slot = slot - 1;
      };
      for (const auto& [node, newer] : std::span(sources.begin(), newest))
        end_at(newer->shape.start_key, newer->shape.first_slot);
      if (newest != sources.end()) end_at(newest->second->shape.end_key, newest->second->shape.last_slot + 1);
      gap.start_key = piece.end_key;
      if (!is_ordered(gap.keyspace_id)) gap.first_slot = piece.last_slot + 1;
      piece.id = cluster.last_range = cluster.last_range.next();
      recovered_.push_back({.keyspace = piece.keyspace_id, .fence_index = {}, .is_new = true});
      if (newest != sources.end()) recovered_.back().fence_index = newest->second->shape.fence_index;
      newest != sources.end() ? begin_with_outdated_rows(std::move(piece), *newest) : begin_empty(std::move(piece));
    }
  }

  // Returns the replicas and retained copies that have keys of the gap, the newest first.
  std::vector<Source> outdated_rows_of(const RangeDescriptor& gap) const {
    std::vector<Source> sources;
    if (consensus::is_convergent(gap.keyspace_id)) return sources;
    for (const auto& [node, replicas] : held_) {
      for (const SurvivingReplica& replica : replicas) {
        if (replica.state != HeldAs::kUseless && replica.shape.overlaps(gap)) sources.emplace_back(node, &replica);
      }
    }
    std::ranges::stable_sort(sources, std::ranges::greater(), [](const Source& source) {
      return std::pair(source.second->shape.generation, source.second->applied);
    });
    return sources;
  }

  // The source's node makes the first replica; see RetainedCopies. Repairs add the others.
  void begin_with_outdated_rows(RangeDescriptor range, const Source& source) {
    const RangeDescriptor& old = source.second->shape;
    range.generation = last_generation_ + 1;
    range.made_from = {{old.id, old.serial}};
    range.members = {{source.first, ReplicaId{1}}};
    range.preferred = source.first;
    range.fenced = old.fenced;
    range.index_version = old.index_version;
    range.indexes = old.indexes;
    range.feed = old.feed;
    range.decision = {facts_.wall_ms, true,
                      fmt::format("range {} begins with the {} of {} from an outdated copy on node {}", range.id.value,
                                  sharding::bounds_text(range), range.keyspace, source.first.value)};
    edits_.change.events.push_back(range.decision.text);
    edits_.put(std::move(range));
  }

  void begin_empty(RangeDescriptor gap) {
    for (const auto& [node, replicas] : held_) {
      if (gap.members.size() < directory_.replication_factor(gap.keyspace_id))
        gap.members.emplace_back(node, ReplicaId{gap.members.size() + 1});
    }
    gap.preferred = gap.members.front().first;
    gap.decision = {facts_.wall_ms, true,
                    fmt::format("range {} begins empty with the {} of {}: no replica has survived", gap.id.value,
                                sharding::bounds_text(gap), gap.keyspace)};
    edits_.change.events.push_back(gap.decision.text);
    edits_.put(std::move(gap));
  }

  // Cancels the merges that the recovery has left without a partner. Their ranges would otherwise stay frozen.
  void cancel_orphaned_merges() {
    for (const auto& [id, row] : backed_) {
      if (row.order.merges() && !edits_.change.ranges.contains(id))
        edits_.plan_replica_move(row, sharding::nodes_of(row.members), "nodes were given up");
    }
  }

  void give_up_nodes(ClusterRecord& cluster) {
    for (const NodeId id : *facts_.given_up) {
      const auto known = directory_.all_nodes().find(id);
      if (!cluster.given_up.insert(id).second) continue;
      NodeRecord record = known != directory_.all_nodes().end() ? known->second : NodeRecord{id, {}, {}};
      record.membership = std::max(record.membership, Membership::kLost);
      edits_.change.nodes.push_back(std::move(record));
      edits_.change.events.push_back(fmt::format("node {} is abandoned: writes that only it had are lost", id.value));
    }
  }

  const PlannerFacts& facts_;
  const Directory& directory_;
  const Held& held_;
  RangeChangeOrders edits_;
  std::map<RangeId, RangeDescriptor> backed_;  // The descriptors of the ranges that have a surviving replica.
  std::vector<const RangeDescriptor*> newer_;  // The leaders' views that contradict the stored descriptors.
  uint64_t last_generation_ = 1;               // The highest that a survivor has reported.
  // By range and generation: whether a leader has reported it, the fence index of that leader or the best follower, and
  // whether it has the rows behind that fence.
  std::map<std::pair<RangeId, uint64_t>, std::tuple<bool, LogIndex, bool>> fences_;
  std::vector<RecoveredRange> recovered_;
};
}  // namespace

std::string encode_survivors(const std::vector<SurvivingReplica>& replicas) {
  std::string out, shape;
  for (const SurvivingReplica& replica : replicas) {
    put_u8(out, static_cast<uint8_t>(replica.state) | (replica.applied.value != 0 ? kHasAppliedIndex : 0) |
                    (replica.may_lack_loaded_rows ? kMayLackLoadedRows : 0));
    if (replica.applied.value != 0) put_varint(out, replica.applied.value);
    shape.clear();
    sharding::encode(shape, replica.shape);
    put_bytes(out, shape);
  }
  return out;
}

std::optional<std::vector<SurvivingReplica>> decode_survivors(std::string_view bytes) {
  std::vector<SurvivingReplica> replicas;
  for (Decoder in(bytes); !in.at_end();) {
    const uint8_t first = in.u8();
    const auto state = static_cast<HeldAs>(first & ~(kHasAppliedIndex | kMayLackLoadedRows));
    const LogIndex applied{(first & kHasAppliedIndex) != 0 ? in.varint() : 0};
    auto shape = sharding::decode_range_descriptor(in.bytes());
    if (!shape || state > HeldAs::kLearns) return std::nullopt;
    replicas.push_back({state, std::move(*shape), applied, (first & kMayLackLoadedRows) != 0});
  }
  return replicas;
}

Result<Losses> assess_permanent_node_loss(const std::set<NodeId>& lost, const PlannerFacts& facts,
                                          const std::set<RangeId>& damaged) {
  const auto refusal = [](std::string text) { return Error{ErrorCode::kInvalidArgument, std::move(text)}; };
  const Directory& directory = *facts.directory;
  if (facts.group0 == nullptr || !directory.cluster())
    return refusal("this node has not read the rows of the system range yet");
  for (const NodeId id : lost) {
    if (!directory.all_nodes().contains(id)) return Error{ErrorCode::kNotFound, fmt::format("no node {}", id.value)};
    if (facts.reaches(id) || facts.node(id).heard) return refusal(fmt::format("node {} answers", id.value));
    for (const auto& [other, node] : facts.nodes) {
      if (node.reachable && std::ranges::count(node.hears, id) > 0)
        return refusal(fmt::format("node {} still hears node {}", other.value, id.value));
    }
  }
  Losses found;
  for (const auto& [id, record] : directory.nodes()) {
    if (lost.contains(id) || id == facts.self || has_no_replica_yet(id, facts)) continue;
    if (!facts.reaches(id))
      return refusal(fmt::format(
          "node {} does not answer either: start it, or name it too. If its peer address is no longer {}, start it "
          "with --join and that of this node",
          id.value, record.addresses.peer));
    found.others.push_back(record.addresses.admin);
    found.other_nodes.push_back(id);
  }
  std::vector<NodeId> voters;
  for (const consensus::Member& voter : facts.group0->configuration.voters) voters.push_back(voter.node);
  if (without_lost_nodes(voters, lost).empty())
    return refusal("no voter of the system range has survived; restore a backup");
  const auto is_stuck = [&](RangeId range, uint32_t accept_quorum) {
    return !has_quorums_without_lost_nodes(voters, lost, accept_quorum) ||
           (damaged.contains(range) && without_lost_nodes(voters, lost).size() < voters.size());
  };
  if (is_stuck(kSystemRange, 0)) found.ranges.push_back({kSystemRange, without_lost_nodes(voters, lost), "system", {}});
  for (const auto& [id, row] : directory.ranges()) {
    if (directory.key_moves().is_unfinished(row.keyspace_id)) continue;  // The job fails, and deletes these ranges.
    voters = sharding::nodes_of(row.members);
    if (is_stuck(id, row.accept_quorum))
      found.ranges.push_back({id, without_lost_nodes(voters, lost), row.keyspace, sharding::bounds_text(row)});
  }
  return found;
}

bool has_unrecorded_lost_nodes(const std::set<NodeId>& given_up, const Directory& directory) {
  return directory.cluster() && !std::ranges::includes(directory.cluster()->given_up, given_up);
}

// Every range with a surviving voter has a leader, and none is about to split or merge.
bool QuorumLossPlanner::surviving_ranges_are_stable(const Directory& directory) const {
  std::set<RangeId> followed, led, seen;
  for (const auto& [node, replicas] : held_) {
    for (const auto& [state, shape, applied, may_lack_loaded_rows] : replicas) {
      if (state == HeldAs::kRetained) continue;
      // The vote of a moving range can pass from one survivor to another between their reports. Then neither report
      // shows a voter, and the range would begin empty.
      const RangeDescriptor* row = directory.find_range(shape.id);
      if (!seen.insert(shape.id).second && row != nullptr && !row->joining.empty()) followed.insert(shape.id);
      if (state == HeldAs::kFollows) followed.insert(shape.id);
      if (state == HeldAs::kLeads) led.insert(shape.id);
      if (state == HeldAs::kLeads) followed.insert(shape.id);
    }
  }
  for (const auto& [id, row] : directory.ranges()) {
    const auto survives = [&](const auto& parent) { return followed.contains(parent.first); };
    if (row.serial == 0 && std::ranges::any_of(row.made_from, survives)) followed.insert(id);
  }
  return std::ranges::includes(led, followed);
}

DirectoryChange QuorumLossPlanner::plan_recovery_step(const PlannerFacts& facts,
                                                      std::vector<RecoveredRange>* recovered) {
  std::erase_if(held_, [&](const auto& entry) { return facts.given_up->contains(entry.first); });
  for (const auto& [id, record] : facts.directory->nodes()) {
    if (!facts.given_up->contains(id) && !held_.contains(id) && !has_no_replica_yet(id, facts)) return {};
  }
  all_told_at_ = std::min(all_told_at_, facts.now);
  if (!surviving_ranges_are_stable(*facts.directory) && facts.now < all_told_at_ + kElectionsAwaited) return {};
  all_told_at_ = kNever;
  const Held held = std::exchange(held_, {});
  Rebuild rebuild(facts, held);
  DirectoryChange change = rebuild.run();
  if (recovered != nullptr) *recovered = rebuild.recovered();
  return change;
}

void plan_shrinking_quorumless_ranges(const Directory& directory, RangeChangeOrders& edits) {
  const std::set<NodeId>& lost = directory.cluster()->given_up;
  if (std::ranges::none_of(lost, [&](NodeId id) { return directory.nodes().contains(id); })) return;
  for (const auto& [id, row] : directory.ranges()) {
    const bool moves = row.order.kind == sharding::RangeOrder::Kind::kMove;
    if (directory.with_orders().contains(id) && !moves) continue;
    if (has_quorums_without_lost_nodes(sharding::nodes_of(moves ? row.order.members : row.members), lost,
                                       row.accept_quorum) &&
        !returns_to_lost_node(row, lost))
      continue;
    std::vector<NodeId> nodes = sharding::nodes_of(row.members);
    std::ranges::copy(sharding::nodes_of(row.joining), std::back_inserter(nodes));
    if (nodes = without_lost_nodes(nodes, lost); !nodes.empty())
      edits.plan_replica_move(row, nodes, "the others were abandoned");
  }
}

}  // namespace cairn::server
