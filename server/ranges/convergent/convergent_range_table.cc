#include "server/ranges/convergent/convergent_range_table.h"

#include <algorithm>
#include <iterator>
#include <tuple>

#include "base/codec.h"
#include "base/plant.h"
#include "base/wait_group.h"
#include "server/cluster/state/node_state.h"
#include "server/cluster/state/replication_rules.h"
#include "server/commands/import.h"
#include "server/ranges/convergent/values/versioned_row.h"
#include "server/replica/replica.h"
#include "sharding/range_orders.h"

namespace cairn::server {
namespace {
using consensus::Quorum;
using consensus::ReplicaSet;

constexpr Duration kHintHolds = kSecond;
constexpr Duration kSiteHolds = 60 * kSecond;
// Even a node that the operator has written off gets this long to answer, in case its link is only being set up.
constexpr Duration kWrittenOffAfter = 5 * kSecond;

uint64_t membership_epoch_of(const sharding::RangeDescriptor& range) {
  return 2 * range.serial + (range.order.kind == sharding::RangeOrder::Kind::kMove ? 0 : 1);
}

bool reads_minority(Consistency level, const Replication& chosen, size_t replicas) {
  switch (level) {
    case Consistency::kOne:
    case Consistency::kSession: return true;
    case Consistency::kTwo: return replicas >= 4;
    case Consistency::kThree: return replicas >= 6;
    case Consistency::kDefault: return chosen.read_quorum != 0 && 2 * size_t{chosen.read_quorum} <= replicas;
    default: return false;
  }
}
}  // namespace

bool ConvergentRange::allows_minority_writes() const {
  if (has_sites() || !chosen || chosen->sloppy) return true;
  return chosen->write_quorum != 0 && 2 * size_t{chosen->write_quorum} <= replicas.present.size();
}

bool ConvergentRange::accepts_rows_from(const Source& source) const {
  if (source.epoch < std::max(replicas.first_epoch(), copy ? copy->purged_epoch() : 0)) return false;
  const auto fence = purged_before.find(source.node);
  return fence == purged_before.end() || source.mark >= fence->second;
}

void merge_rows_into_local_replica(ConvergentRange& range, KeyRows rows, const Source& source,
                                   std::move_only_function<void(bool, const MergedRows&)> done) {
  const auto result = std::make_shared<MergedRows>();
  const auto all =
      std::make_shared<WaitGroup>([result, done = std::move(done)](bool ok) mutable { done(ok, *result); });
  for (size_t i = 0; range.copy && i < rows.size(); ++i) {
    all->begin();
    const auto merged = [all, result, key = rows[i].first](const ConvergentReplica::Merged& one) {
      result->changed += one.changed ? 1 : 0;
      if (one.newest != 0) put_bytes(result->richer, key);
      all->end(one.taken);
    };
    range.copy->merge_remote_row({rows[i].first, std::move(rows[i].second),
                                  [&range, source] { return range.accepts_rows_from(source); }, merged});
  }
  all->end(range.copy != nullptr);
}

// ---- ranges ----

// Uses the newer of two descriptors. After a restart, the directory may be older than the replica's own log.
void ConvergentRangeTable::update_membership(ConvergentRange& range, const sharding::RangeDescriptor* row) const {
  const sharding::RangeDescriptor* own = range.copy ? &range.copy->replica().shape() : nullptr;
  const sharding::RangeDescriptor* newest =
      own == nullptr || (row != nullptr && membership_epoch_of(*row) > membership_epoch_of(*own)) ? row : own;
  if (newest == nullptr) return;
  range.keyspace = newest->keyspace_id;
  const NodeId self = exchange_.own_node_id();
  range.retired = own != nullptr && (newest->replica_on(self) != own->replica_on(self) ||
                                     membership_epoch_of(*newest) < range.replicas.epoch);
  if (node_.directory.keyspaces().contains(range.keyspace))
    range.chosen = node_.directory.keyspace(range.keyspace).replication;
  if (membership_epoch_of(*newest) <= range.replicas.epoch) return;
  range.replicas = {
      sharding::nodes_of(newest->members), sharding::nodes_of(newest->order.members), {}, membership_epoch_of(*newest)};
  std::ranges::set_union(range.replicas.present, range.replicas.next, std::back_inserter(range.replicas.all));
  range.members = newest->members;
  range.origin_version_ = 0;
}

ConvergentRange* ConvergentRangeTable::find_and_refresh(RangeId id) {
  auto found = ranges_.find(id);
  if (found == ranges_.end()) {
    const sharding::RangeDescriptor* row = node_.directory.find_range(id);
    if (row == nullptr || !consensus::is_convergent(row->keyspace_id)) return nullptr;
    found = ranges_.try_emplace(id).first;
    found->second.id = id;
  }
  ConvergentRange& range = found->second;
  const uint64_t serial = range.copy ? range.copy->replica().shape().serial : 0;
  const uint64_t version = node_.directory.ranges_version() + 1;
  if (range.rows_version_ != version || range.own_serial_ != serial)
    update_membership(range, node_.directory.find_range(id));
  range.rows_version_ = version;
  range.own_serial_ = serial;
  return &range;
}

ConvergentReplica* ConvergentRangeTable::local_replica_of(RangeId id) {
  const auto found = ranges_.find(id);
  return found == ranges_.end() ? nullptr : found->second.copy.get();
}

void ConvergentRangeTable::add_local_replica(std::unique_ptr<ConvergentReplica> replica) {
  const RangeId id = replica->replica().range();
  ConvergentRange& range = ranges_[id];
  range.id = id;
  range.copy = std::move(replica);
  range.rows_version_ = 0;
  local_.insert(id);
}

void ConvergentRangeTable::remove_local_replica(RangeId id) {
  if (local_.erase(id) > 0) ranges_.at(id).copy.reset();
  ++version_;
}

void ConvergentRangeTable::update_reachability_and_prune() {
  if (ranges_.empty()) return;
  ++version_;
  for (const auto& [id, record] : node_.directory.nodes()) {
    exchange_.can_reach(id) ? void(silent_since_.erase(id)) : void(silent_since_.try_emplace(id, loop_.now()));
  }
  if (std::exchange(swept_version_, node_.directory.ranges_version()) == swept_version_) return;
  std::erase_if(
      ranges_, [&](const auto& entry) { return !entry.second.copy && node_.directory.deleted(entry.second.keyspace); });
}

// ---- quorums ----

void ConvergentRangeTable::record_protocol_event(RangeId id, const consensus::ProtocolEvent& event, uint64_t count) {
  if (const ConvergentReplica* copy = local_replica_of(id))
    copy->replica().log_driver().record_protocol_event(event, count);
}

bool ConvergentRangeTable::is_in_other_site(RangeId id, NodeId node) const {
  const auto found = ranges_.find(id);
  return found != ranges_.end() && found->second.has_sites() && !is_same_site(exchange_.own_node_id(), node);
}

bool ConvergentRangeTable::is_local_to_other_site(const ReplyTarget& target) const {
  return target.consistency == Consistency::kLocal && target.node.value != 0 &&
         !is_same_site(target.node, exchange_.own_node_id());
}

bool ConvergentRangeTable::is_same_site(NodeId a, NodeId b) const {
  const auto& nodes = node_.directory.nodes();
  const auto first = nodes.find(a), second = nodes.find(b);
  return a == b || (first != nodes.end() && second != nodes.end() && first->second.zone == second->second.zone);
}

// If fewer than `count` replicas exist, a read is satisfied by all of them. A write still needs the demanded number.
Quorum ConvergentRangeTable::quorum_within_site(NodeId site, const ConvergentRange& range, uint32_t count,
                                                bool reading) const {
  std::function<bool(NodeId)> near;
  if (range.has_sites() && !CAIRN_PLANTED("site-waits-for-others"))
    near = [this, site](NodeId node) { return is_same_site(site, node); };
  return reading ? Quorum(range.replicas, count, near) : Quorum::at_least(range.replicas, count, near);
}

Quorum ConvergentRangeTable::quorum_for_consistency(const ConvergentRange& range, Consistency level,
                                                    bool reading) const {
  const Replication chosen = range.chosen.value_or(Replication());
  const NodeId self = exchange_.own_node_id();
  // A read of few replicas could find a key missing that exists both before and after a restore. So it asks enough of
  // them to meet the writes of the restore, unless it would then fail for lack of replicas.
  if (reading && range.copy && range.copy->may_lack_restored_rows() &&
      !is_load(node_.directory.import_of(range.keyspace))) [[unlikely]] {
    const bool needs_all = range.allows_minority_writes();
    const Quorum wider(range.replicas, needs_all ? Quorum::kAll : Quorum::kMajority);
    if ((needs_all || reads_minority(level, chosen, range.replicas.present.size())) &&
        wider.is_satisfied_by(reachable_replicas(range)))
      return wider;
  }
  switch (level) {
    case Consistency::kAll: return {range.replicas, Quorum::kAll};
    case Consistency::kQuorum: return {range.replicas, Quorum::kMajority};
    case Consistency::kThree: return {range.replicas, 3};
    case Consistency::kTwo: return {range.replicas, 2};
    case Consistency::kOne: return {range.replicas, 1};
    case Consistency::kLocal: return quorum_within_site(self, range, Quorum::kMajority, reading);
    case Consistency::kSession: return reading ? Quorum() : quorum_within_site(self, range, chosen.write_quorum, false);
    default: return quorum_within_site(self, range, reading ? chosen.read_quorum : chosen.write_quorum, reading);
  }
}

Quorum::Nodes ConvergentRangeTable::reachable_replicas(const ConvergentRange& range) const {
  Quorum::Nodes nodes = 0;
  for (const NodeId node : range.replicas.all) nodes |= exchange_.can_reach(node) ? bit_of(range.replicas, node) : 0;
  return nodes;
}

Duration ConvergentRangeTable::unreachable_duration(NodeId node) const {
  const auto silent = silent_since_.find(node);
  return silent == silent_since_.end() ? 0 : loop_.now() - silent->second;
}

std::vector<NodeId> ConvergentRangeTable::hint_holder_candidates(const ConvergentRange& range) const {
  std::vector<NodeId> nodes;
  for (const auto& span : node_.directory.range_map().spans(range.keyspace)) {
    for (const auto& [node, replica] : node_.directory.find_range(span.range)->members) {
      if (!ReplicaSet::has(range.replicas.all, node) && !ReplicaSet::has(nodes, node) && exchange_.can_reach(node))
        nodes.push_back(node);
    }
    if (nodes.size() + range.replicas.all.size() >= node_.directory.nodes().size()) break;
  }
  const sharding::RangeDescriptor* row = node_.directory.find_range(range.id);
  if (row != nullptr && is_placed_by_ring_only(node_.directory.keyspace(range.keyspace)))
    std::ranges::sort(nodes, std::greater(), [&](NodeId node) { return ring_.distance(row->first_slot, node); });
  return nodes;
}

// A site that is entirely silent is not written off, because it may be partitioned and still accept writes.
bool ConvergentRangeTable::is_considered_lost(const ConvergentRange& range, NodeId node) const {
  const auto& nodes = node_.directory.nodes();
  const auto record = nodes.find(node);
  if (record == nodes.end()) return node_.directory.all_nodes().contains(node);
  if (record->second.membership >= Membership::kLost || node_.given_up(node)) return true;
  const auto silent = silent_since_.find(node);
  if (!range.allows_minority_writes() || silent == silent_since_.end()) return false;
  if (record->second.is_written_off && loop_.now() >= silent->second + kWrittenOffAfter) return true;
  const auto speaks_for_it = [&](const auto& other) {
    return exchange_.can_reach(other.first) && is_same_site(other.first, node);
  };
  return loop_.now() >= silent->second + node_.options.replace_after &&
         (record->second.leaves() || !range.has_sites() || std::ranges::any_of(nodes, speaks_for_it));
}

// ---- origins ----

bool ConvergentRangeTable::can_forward_to(NodeId node) const {
  return exchange_.can_reach(node) && !node_.leaving.closing(node);
}

// Chooses the node that coordinates the range's commands. Nodes of one site with the same connectivity agree on it, and
// the ranges are spread over the nodes.
NodeId ConvergentRangeTable::choose_coordinator(const ConvergentRange& range) const {
  // Wait for the local replica to start. Another site could fail and lose the command.
  if (range.copy && range.copy->is_starting()) return {};
  const NodeId self = exchange_.own_node_id();
  const std::vector<NodeId>& present = range.replicas.present;
  const Quorum::Nodes heard = reachable_replicas(range);
  Quorum::Nodes well = 0;
  for (const NodeId node : range.replicas.all) {
    // If all disks are slow, all nodes count as unhealthy, and the other criteria decide.
    const bool ails = !node_.has_room(node, loop_.now()) || node_.slow_disks.contains(node) ||
                      node_.is_slow(self, node) || node_.network.doubts(node) ||
                      node_.network.is_on_probation_for_flapping(node) ||
                      node_.network.is_possibly_crash_looping(node, node_.peer(node).incarnation);
    well |= ails ? 0 : heard & bit_of(range.replicas, node);
  }
  const uint32_t count = range.chosen.value_or(Replication()).write_quorum;
  NodeId best;
  std::tuple<bool, bool, bool, bool, bool, bool, bool> best_rank;
  for (size_t i = 0; i < present.size(); ++i) {
    const NodeId node = present[(range.id.value + i) % present.size()];
    if (node == self ? !range.coordinates() : !can_forward_to(node)) continue;
    const bool near = range.has_sites() ? is_same_site(self, node) : node == self;
    const bool hinted = node == range.hint_ && loop_.now() < range.hint_until_;
    Quorum::Nodes lost = 0, late = 0;  // The candidate may have worse links to the replicas than this node.
    for (const NodeId other : range.replicas.all) {
      const Ailment link = node_.network.of(node, other);
      if (link != Ailment::kNone) (link == Ailment::kBroken ? lost : late) |= bit_of(range.replicas, other);
      if (node_.network.doubts(node, other)) late |= bit_of(range.replicas, other);
    }
    const auto has_quorum_among = [&](Quorum::Nodes nodes) {
      return !range.has_sites() || quorum_within_site(node, range, count, false).is_satisfied_by(nodes & ~lost);
    };
    const bool demanded = near && loop_.now() < range.in_site_until_ && loop_.now() >= range.hint_until_;
    const std::tuple rank(has_quorum_among(heard), node_.has_room(node, loop_.now()), demanded,
                          has_quorum_among(well & ~late), (well & bit_of(range.replicas, node)) != 0, hinted, near);
    if (best.value != 0 && rank <= best_rank) continue;
    best = node;
    best_rank = rank;
  }
  // Wait for the first health reports. These writes have no receipts, so one that was sent to an unhealthy node cannot
  // safely be retried.
  const bool depends_on_choice = best != self || range.has_sites();
  return depends_on_choice && !node_.network.briefed() ? NodeId{} : best;
}

NodeId ConvergentRangeTable::coordinator_for(ConvergentRange& range) {
  const bool lost = range.origin_ == exchange_.own_node_id() && !range.coordinates();
  if (std::exchange(range.origin_version_, version_) != version_ || lost || range.origin_.value == 0)
    range.origin_ = choose_coordinator(range);
  return range.origin_;
}

void ConvergentRangeTable::prefer_coordinator_in_site(ConvergentRange& range) const {
  if (std::exchange(range.in_site_until_, loop_.now() + kSiteHolds) <= loop_.now()) range.origin_version_ = 0;
}

NodeId ConvergentRangeTable::alternative_coordinator(const ConvergentRange& range) const {
  std::vector<NodeId> nodes = range.replicas.present;
  const NodeId self = exchange_.own_node_id();
  std::ranges::rotate(nodes, std::ranges::upper_bound(nodes, self));
  std::erase_if(nodes, [&](NodeId node) { return node == self || !can_forward_to(node); });
  return nodes.empty() ? NodeId{} : nodes.front();
}

void ConvergentRangeTable::record_coordinator_hint(ConvergentRange& range, NodeId other) {
  range.hint_ = other;
  range.hint_until_ = loop_.now() + kHintHolds;
  range.origin_version_ = 0;
}

}  // namespace cairn::server
