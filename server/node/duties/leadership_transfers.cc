#include "server/node/duties/leadership_transfers.h"

#include <algorithm>
#include <vector>

#include "base/assert.h"
#include "server/node/data_plane/data_plane.h"
#include "server/node/duties/node_health_monitor.h"
#include "server/replica/commit/move_steps.h"
#include "server/replica/replica.h"

namespace cairn::server {
namespace {
constexpr Duration kUnhealthyRetryPause = 500 * kMillisecond;  // Between two attempts for the same range.
constexpr Duration kHandoverPause = 2 * kSecond;               // The wait before the same transfer is tried again.
constexpr size_t kHandoversAtOnce = 4;
constexpr size_t kReplicasAHandover = 256;  // One more transfer may run at once for every so many local replicas.

// Whether the node may become the range's leader. It may not during a split or merge, or if its replica is being moved
// away.
bool can_become_range_leader(const sharding::RangeDescriptor* row, NodeId node) {
  if (row == nullptr || row->order.kind == sharding::RangeOrder::Kind::kNone) return row != nullptr;
  return std::ranges::any_of(row->order.members, [&](const auto& member) { return member.first == node; });
}

// Within a zone, many unconfirmed entries mean that the follower is slow, and a transfer would stall the range.
bool is_close_enough_to_lead(const NodeState& state, const consensus::PeerStatus& peer, LogIndex last) {
  const uint64_t entries = state.options.raft.transfer_lag_max;
  const auto record = state.directory.nodes().find(peer.member.node);
  const bool is_distant = record != state.directory.nodes().end() && record->second.zone != state.options.zone;
  return is_distant ? is_nearly_caught_up(peer, last, entries) : peer.match.value + entries >= last.value;
}
}  // namespace

void LeadershipTransfers::hand_back() {
  if (state_.draining || !state_.directory_loaded) return;
  const Instant at = loop_.now();
  const size_t most = kHandoversAtOnce + data_plane_.replicas().size() / kReplicasAHandover;
  size_t asked = 0;
  std::erase_if(handover_at_, [&](const auto& pause) { return at >= pause.second; });
  for (Replica* replica : data_plane_.ranges().replicas_to_tick()) {
    const RangeId id = replica->range();
    if (id == kSystemRange || asked >= most || !replica->leads()) continue;
    const NodeId owner = state_.directory.owner(id);
    if (owner == state_.identity.node || !can_become_range_leader(state_.directory.find_range(id), owner)) continue;
    if (owner.value == 0 || !state_.peer(owner).reachable || state_.peer(owner).held.value == 0 ||
        state_.leaving.leaving(owner) || !health_.can_accept_leadership(owner, id) ||
        health_.should_avoid_as_leader(owner)) {
      continue;
    }
    if (handover_at_.contains({id, owner})) continue;
    const consensus::Status status = replica->core().status();
    if (!status.configuration.is_voter(owner) || data_plane_.snapshots().sends(id, owner)) continue;
    for (const auto& peer : status.peers) {
      if (peer.member.node != owner || peer.snapshotting) continue;
      if (!is_close_enough_to_lead(state_, peer, status.last_index)) continue;
      handover_at_[{id, owner}] = at + kHandoverPause;
      ++asked;
      data_plane_.transfer_leadership(*replica, owner);
    }
  }
}

// Chooses the next leader: the range's owner in the slot map, or else a voter that is nearly caught up. The choice
// varies by range, to spread the load.
NodeId LeadershipTransfers::choose_next_leader(const Replica& replica) const {
  const consensus::Status status = replica.core().status();
  const NodeId owner = state_.directory.owner(replica.range());
  std::vector<NodeId> close;
  NodeId best;
  LogIndex match;
  for (const auto& peer : status.peers) {
    const NodeId node = peer.member.node;
    if (!peer.voter || !state_.peer(node).reachable || state_.leaving.leaving(node)) continue;
    if (best.value == 0 || peer.match > match) {
      best = node;
      match = peer.match;
    }
    if (!health_.can_accept_leadership(node, replica.range()) || health_.should_avoid_as_leader(node)) continue;
    if (peer.match.value + state_.options.raft.transfer_lag_max >= status.last_index.value) close.push_back(node);
  }
  if (std::ranges::find(close, owner) != close.end()) return owner;
  return close.empty() ? best : close[replica.range().value % close.size()];
}

bool LeadershipTransfers::hand_over_all() {
  CAIRN_ASSERT(state_.draining);
  bool leading = false;
  for (const auto& [range, replica] : data_plane_.replicas()) {
    if (replica->core().role() != consensus::Role::kLeader) continue;
    const consensus::Status status = replica->core().status();
    if (status.configuration.voters.size() <= 1) continue;  // nobody to hand it to
    leading = true;
    if (status.transferring_to.value != 0) continue;
    if (const NodeId to = choose_next_leader(*replica); to.value != 0) replica->step(consensus::Transfer{to});
  }
  if (!leading) has_handed_over_all_ = true;
  return leading;
}

// A peer that does not know of the shutdown may still transfer a range to this node. If this node kept it, the commands
// in flight at its exit could end with INDETERMINATE. A node whose first handover has timed out tries no more, because
// each failing transfer would block the commands that still have to finish.
bool LeadershipTransfers::hand_over_late_arrivals() { return has_handed_over_all_ && hand_over_all(); }

void LeadershipTransfers::hand_over_if_unhealthy(Instant now) {
  // The peers must know of the problem first, or they would hand the leaderships straight back.
  const HealthReport& reported = health_.own_report();
  const bool slow = reported.disk >= DiskPace::kSlow || state_.network.on_probation(state_.identity.node);
  if (!state_.full.own && !slow && unhealthy_retry_at_.empty() && reported.unhealthy.empty()) return;
  if (state_.full.own && reported.has_room) return;
  std::map<RangeId, Instant> again;
  for (const auto& [id, replica] : data_plane_.replicas()) {
    const auto names_range = [id](const auto& part) { return std::ranges::binary_search(part.ranges, id); };
    const bool must = state_.full.own || (!replica->writable() && std::ranges::any_of(reported.unhealthy, names_range));
    if (!replica->core().may_propose() || (!must && !slow)) continue;
    const auto tried = unhealthy_retry_at_.find(id);
    if (tried != unhealthy_retry_at_.end() && now < tried->second) {
      again.insert(*tried);
      continue;
    }
    again[id] = now + kUnhealthyRetryPause;
    if (const NodeId to = choose_healthier_leader(*replica, must); to.value != 0)
      data_plane_.transfer_leadership(*replica, to);
  }
  unhealthy_retry_at_ = std::move(again);
}

// Returns a voter that has caught up and has free space, or 0. Its disk must be fast too: if the load strains all
// disks, a new leader helps nobody. With `must_step_down`, this node cannot lead the range at all, so a slow voter will
// do.
NodeId LeadershipTransfers::choose_healthier_leader(const Replica& replica, bool must_step_down) const {
  const consensus::Status status = replica.core().status();
  NodeId best;
  std::pair<bool, LogIndex> best_rank;
  for (const consensus::PeerStatus& peer : status.peers) {
    const NodeId node = peer.member.node;
    if (!peer.voter || peer.snapshotting || !state_.peer(node).reachable ||
        !health_.can_accept_leadership(node, replica.range()))
      continue;
    if (peer.match.value + state_.options.raft.transfer_lag_max < status.last_index.value) continue;
    // A node whose Findings have not arrived may know nothing of probation, and would hand the leadership back.
    const bool keeps_it = health_.own_report().disk >= DiskPace::kSlow || state_.liveness.at(node).findings.has_value();
    const std::pair rank(
        keeps_it && health_.disk_speed_class(node) == DiskPace::kFine && !health_.should_avoid_as_leader(node),
        peer.match);
    if ((!must_step_down && !rank.first) || (best.value != 0 && rank <= best_rank)) continue;
    best = node;
    best_rank = rank;
  }
  return best;
}

}  // namespace cairn::server
