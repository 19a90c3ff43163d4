#include "server/node/membership/quorum_loss_recovery.h"

#include <fmt/format.h>

#include <algorithm>

#include "consensus/quorum_rule.h"
#include "server/call/cut_steps.h"
#include "server/cluster/backups/partial_loads.h"
#include "server/node/data_plane/data_plane.h"
#include "server/node/duties/planner_driver.h"
#include "server/node/membership/cluster_join.h"
#include "server/ranges/retained_copies.h"
#include "server/replica/evaluation/data_entry.h"
#include "server/replica/replica.h"
#include "storage/rows/write_batch.h"
#include "storage/tablet/tablet.h"
#include "storage/tablet/tablet_store.h"

namespace cairn::server {
namespace {
constexpr Duration kTellSurvivorsEvery = 200 * kMillisecond;

// Whether the range has committed a configuration without the member, whose node then removes its replica for good.
bool has_left_range(const consensus::Member& member, const sharding::RangeDescriptor& shape,
                    const Directory& directory) {
  if (const sharding::RangeDescriptor* row = directory.find_range(shape.id))
    return row->has_removed(member.node, member.replica);
  const auto* merged = directory.range_map().span_at_start(shape);
  return merged != nullptr && merged->generation > shape.generation &&
         directory.find_range(merged->range)->replica_on(member.node).value == 0;
}

// A replica that has missed a move still asks the former voters. Lost nodes do not count for its quorum, but a node
// that has survived does, even if its replica is gone. Such an election never ends.
bool needs_vote_of_removed_replica(const Replica& replica, const NodeState& state) {
  const uint32_t accept_quorum = replica.shape().accept_quorum;
  const auto lacks_quorum = [&](const std::vector<consensus::Member>& voters) {
    size_t surviving = 0, present = 0;
    for (const consensus::Member& voter : voters) {
      if (state.given_up(voter.node)) continue;
      ++surviving;
      if (!has_left_range(voter, replica.shape(), state.directory)) ++present;
    }
    const bool all_count = consensus::can_elect_and_accept(surviving, voters.size(), accept_quorum);
    return present < surviving &&
           !consensus::can_elect_and_accept(present, all_count ? voters.size() : surviving, accept_quorum);
  };
  const consensus::Configuration& configuration = replica.core().configuration();
  return !replica.is_elected() && (lacks_quorum(configuration.voters) || lacks_quorum(configuration.outgoing));
}

// The fence index that the replica has once it has applied its whole log, as a survivor does.
LogIndex final_fence_index(const Replica& replica) {
  LogIndex fence_index = replica.shape().fence_index;
  for (LogIndex index = replica.applied().next(); const consensus::Entry* entry = replica.core().held_entry(index);
       index = index.next()) {
    const auto data =
        entry->type == consensus::EntryType::kData ? DataEntry::decode(entry->payload.view()) : std::nullopt;
    if (const auto mark = data ? decode_snapshot_marker(data->operations) : std::nullopt; mark && mark->fence.is_stored)
      fence_index = std::max(fence_index, mark->fence.index);
  }
  return fence_index;
}

SurvivingReplica describe_surviving_replica(const Replica& replica, const NodeState& state) {
  using State = SurvivingReplica::State;
  const consensus::Configuration& configuration = replica.core().configuration();
  SurvivingReplica survivor{State::kUseless, replica.shape()};
  // The operator accepts that acknowledged writes may be lost, so an uncertain replica is good enough.
  const bool has_lost_log = replica.core().suspect() && !replica.core().status().uncertain;
  if (!replica.applier().sound() || has_lost_log) return survivor;
  if (!configuration.is_voter(state.identity.node) || needs_vote_of_removed_replica(replica, state)) {
    survivor.shape.fence_index = final_fence_index(replica);
    // It cannot be elected, but the other nodes may have dropped their copies because the lost leader counted on it.
    survivor.state = State::kLearns;
    return survivor;
  }
  const bool has_all = replica.core().may_propose() && replica.applied() == replica.core().last_index();
  survivor.state = has_all || replica.leads() ? State::kLeads : State::kFollows;
  survivor.shape.members.clear();
  survivor.shape.joining.clear();
  for (const auto& [node, id] : configuration.members())
    (configuration.is_voter(node) ? survivor.shape.members : survivor.shape.joining).emplace_back(node, id);
  return survivor;
}

// Returns the directory with all entries of the local log applied, committed or not. A node that restarted without a
// leader does not know its commit index, so its applied state may be far behind.
Directory with_unapplied_log_entries(Directory directory, const Replica& system) {
  for (LogIndex index = system.applied().next(); const consensus::Entry* entry = system.core().held_entry(index);
       index = index.next()) {
    if (entry->type != consensus::EntryType::kData) continue;
    const auto data = DataEntry::decode(entry->payload.view());
    if (!data) break;
    storage::BatchReader reader(data->operations);
    for (storage::Op op; reader.next(op);) {
      if (op.kind == storage::OpKind::kPut) directory.apply(op.key, op.value);
      if (op.kind == storage::OpKind::kDelete) directory.apply(op.key, std::nullopt);
    }
  }
  return directory;
}

// Nodes that were abandoned earlier count too, so that the operator can repeat the command.
std::set<NodeId> nodes_of_lost_zone(const Directory& directory, std::string_view zone, const NodeState& state) {
  std::set<NodeId> nodes;
  for (const auto& [id, record] : directory.all_nodes()) {
    if (record.zone == zone && (record.membership != Membership::kGone || state.given_up(id))) nodes.insert(id);
  }
  return nodes;
}

// The replica of a new keyspace is intact from the start, even if its leader has never reached it.
bool has_received_entries(const Replica& replica) {
  return replica.applier().sound() && replica.core().last_index().value != 0;
}

// A replica that has missed a split or a merge holds the range's keys under another id. One that has split before the
// metadata here knows of it is not enough, because the other half may be missing.
Replica* find_replica_with_keys_of(DataPlane& data_plane, const sharding::RangeDescriptor& row) {
  Replica* own = data_plane.ranges().find(row.id);
  if (own != nullptr && has_received_entries(*own) && own->shape().end_key >= row.end_key) return own;
  for (const auto& [id, replica] : data_plane.replicas()) {
    if (id != kSystemRange && id != row.id && has_received_entries(*replica) && replica->shape().overlaps(row))
      return replica.get();
  }
  return nullptr;
}

// Returns the lowest fence index among the rows with which this node would continue the range. None: it has no rows.
std::optional<LogIndex> local_fence_index_of(DataPlane& data_plane, const sharding::RangeDescriptor& row) {
  if (consensus::is_convergent(row.keyspace_id)) {
    if (data_plane.ranges().find(row.id) == nullptr) return std::nullopt;
    return data_plane.convergent().fence_of(row.id).first;
  }
  if (const Replica* replica = find_replica_with_keys_of(data_plane, row)) return final_fence_index(*replica);
  std::optional<LogIndex> lowest;
  for (const auto& [tablet, copy] : data_plane.ranges().retained_copies().all()) {
    if (copy.overlaps(row)) lowest = std::min(lowest.value_or(copy.fence_index), copy.fence_index);
  }
  if (!lowest && data_plane.ranges().find(row.id) != nullptr) return LogIndex();
  return lowest;
}

// A range of which this node has nothing is left to the plans of its survivors.
void add_load_states(Losses& losses, const PlannerFacts& facts, DataPlane& data_plane) {
  const bool loses_system = !losses.ranges.empty() && losses.ranges.front().range == kSystemRange;
  std::optional<LogIndex> first_lost;
  if (loses_system) first_lost = facts.directory->fence_index_at(facts.group0->last_index.next());
  const LoadJudge judge(*facts.directory, first_lost, facts.wall_ms);
  for (RangeLoss& loss : losses.ranges) {
    const sharding::RangeDescriptor* row = facts.directory->find_range(loss.range);
    if (row == nullptr) continue;
    const std::optional<LogIndex> fence_index = local_fence_index_of(data_plane, *row);
    const bool may_lack_rows =
        consensus::is_convergent(row->keyspace_id) && data_plane.convergent().fence_of(row->id).second;
    if (fence_index || loss.survivors.empty())
      loss.load = judge.state_of(
          {.keyspace = row->keyspace_id, .fence_index = fence_index, .may_lack_loaded_rows = may_lack_rows});
  }
}
}  // namespace

Result<Losses> QuorumLossRecovery::assess_loss_of_nodes(std::set<NodeId> lost, std::string_view zone,
                                                        const std::set<RangeId>& damaged) const {
  PlannerFacts facts = planner_.build_planner_input();
  std::optional<consensus::Status> group0;
  std::optional<Directory> directory;
  if (state_.directory_loaded) {
    facts.group0 = &group0.emplace(data_plane_.system_replica()->core().status());
    facts.directory = &directory.emplace(with_unapplied_log_entries(state_.directory, *data_plane_.system_replica()));
  }
  if (!zone.empty() && directory) {
    std::set<NodeId> members = nodes_of_lost_zone(*directory, zone, state_);
    if (members.empty()) return Error{ErrorCode::kNotFound, "no node is in the zone " + sharding::quoted(zone)};
    lost.merge(members);
  }
  std::set<NodeId> all = state_.identity.given_up;
  all.insert(lost.begin(), lost.end());
  CAIRN_TRY(Losses losses, server::assess_permanent_node_loss(all, facts, damaged));
  if (std::string why = catch_up_.obstacle(); !why.empty()) return Error{ErrorCode::kUnavailable, std::move(why)};
  // The metadata also lists a replica that is corrupt, or that still waits for its first snapshot.
  for (RangeLoss& loss : losses.ranges) {
    const sharding::RangeDescriptor* row = facts.directory->find_range(loss.range);
    if (row == nullptr || consensus::is_convergent(row->keyspace_id)) continue;
    const NodeId self = state_.identity.node;
    const bool is_listed = std::erase(loss.survivors, self) != 0;
    Replica* replica = find_replica_with_keys_of(data_plane_, *row);
    const bool has_replica = is_listed && replica != nullptr;
    if (!has_replica) loss.outdated_copy_ms = data_plane_.ranges().retained_copies().complete_until_ms(*row);
    // The rows of a learner, or of a replica that has yet to be removed, serve as such a copy.
    if (!is_listed && replica != nullptr) loss.outdated_copy_ms = replica->tablet().applied().time_ms;
    if (has_replica || loss.outdated_copy_ms)
      loss.survivors.insert(std::ranges::upper_bound(loss.survivors, self), self);
  }
  add_load_states(losses, facts, data_plane_);
  losses.named = std::move(lost);
  return losses;
}

Result<void> QuorumLossRecovery::declare_nodes_permanently_lost(const std::set<NodeId>& lost) {
  Identity identity = state_.identity;
  identity.given_up.insert(lost.begin(), lost.end());
  // If the operator repeats the command, the log may have grown under the survivors already.
  if (state_.directory_loaded && state_.level() >= kLoadsLevel && !is_recovery_pending()) {
    const Replica& system = *data_plane_.system_replica();
    identity.fence_index_at_takeover =
        with_unapplied_log_entries(state_.directory, system).fence_index_at(system.core().last_index().next());
  }
  CAIRN_TRY_VOID(save_identity(*env_.fs, state_.options.data_dir, identity));
  state_.identity = std::move(identity);
  joining_.update_peers();
  data_plane_.options_changed();  // This renews the fences: ranges that may have part of a load now refuse commands.
  for (const NodeId id : lost) {
    loop_.note(LogLevel::kWarn, fmt::format("the operator has permanently abandoned node {}", id.value));
    data_plane_.liveness_changed(id, false);
  }
  return {};
}

bool QuorumLossRecovery::is_recovery_pending() const {
  const std::set<NodeId>& given_up = state_.identity.given_up;
  if (given_up.empty() || !state_.directory_loaded) return false;
  if (state_.directory.cluster()) return has_unrecorded_lost_nodes(given_up, state_.directory);
  return has_unrecorded_lost_nodes(given_up,
                                   with_unapplied_log_entries(state_.directory, *data_plane_.system_replica()));
}

void QuorumLossRecovery::tick(Instant now) {
  catch_up_.tick(now);
  if (state_.identity.given_up.empty() || now < tell_at_ || !state_.directory_loaded ||
      !has_unrecorded_lost_nodes(state_.identity.given_up, state_.directory)) {
    return;
  }
  std::vector<SurvivingReplica> replicas;
  for (const auto& [id, replica] : data_plane_.replicas()) {
    const sharding::RangeDescriptor* row = state_.directory.find_range(id);
    if (replica->convergent()) {
      using State = SurvivingReplica::State;
      const bool newer = row != nullptr && row->serial >= replica->shape().serial;
      replicas.push_back({replica->leads() ? State::kLeads : State::kUseless, newer ? *row : replica->shape()});
      if (state_.level() >= kLoadsLevel)
        std::tie(replicas.back().shape.fence_index, replicas.back().may_lack_loaded_rows) =
            data_plane_.convergent().fence_of(id);
    } else if (id != kSystemRange) {
      replicas.push_back(describe_surviving_replica(*replica, state_));
      replicas.back().applied = replica->core().last_index();  // A copy of it would apply its whole log.
      // A removed replica stays only until its copy is made, so its range must not continue with it.
      if (row != nullptr && row->has_removed(state_.identity.node, replica->id()) && replica->applier().sound())
        replicas.back().state = SurvivingReplica::State::kRetained;
    }
  }
  for (const auto& [tablet, shape] : data_plane_.ranges().retained_copies().all()) {
    if (const storage::Tablet* copy = data_plane_.ranges().store().find(tablet))
      replicas.push_back({SurvivingReplica::State::kRetained, shape, copy->applied().index});
  }
  tell_at_ = kNever;
  const Request report{
      .kind = Request::Kind::kSurvivors, .node = state_.identity.node, .text = encode_survivors(replicas)};
  data_plane_.range_router().send_command_to_leader(
      kRequestCommand, kSystemRange, [this](std::string_view) { tell_at_ = loop_.now() + kTellSurvivorsEvery; },
      report.encode());
}

}  // namespace cairn::server
