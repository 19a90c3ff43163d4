#include "server/node/duties/leadership_transfers.h"

#include <algorithm>
#include <vector>

#include "server/node/data_plane/data_plane.h"
#include "server/node/duties/node_health_monitor.h"
#include "server/replica/replica.h"

namespace cairn::server {
namespace {
constexpr Duration kHandoverPause = 2 * kSecond;  // after a handover was asked for
constexpr size_t kHandoversAtOnce = 4;
constexpr size_t kReplicasAHandover = 256;  // one more at once for so many

// Not in the middle of a split or merge, and not if its replica is about to go.
bool may_lead(const sharding::RangeDescriptor* row, NodeId node) {
  if (row == nullptr || row->order.kind == sharding::RangeOrder::Kind::kNone) return row != nullptr;
  return std::ranges::any_of(row->order.members, [&](const auto& member) { return member.first == node; });
}
}  // namespace

void LeadershipTransfers::hand_back() {
  if (state_.draining || !state_.directory_loaded) return;
  const Instant at = loop_.now();
  const size_t most = kHandoversAtOnce + data_plane_.replicas().size() / kReplicasAHandover;
  size_t asked = 0;
  std::erase_if(handover_at_, [&](const auto& pause) { return at >= pause.second; });
  for (Replica* replica : data_plane_.ranges().attended()) {
    const RangeId id = replica->range();
    if (id == kSystemRange || asked >= most || !replica->leads()) continue;
    const NodeId owner = state_.directory.owner(id);
    if (owner == state_.identity.node || !may_lead(state_.directory.find_range(id), owner)) continue;
    if (owner.value == 0 || !state_.peer(owner).reachable || state_.peer(owner).held.value == 0 ||
        state_.leaving.leaving(owner) || !health_.takes_leadership(owner, id) || health_.is_poor_leader(owner)) {
      continue;
    }
    if (handover_at_.contains({id, owner})) continue;
    const consensus::Status status = replica->core().status();
    if (!status.configuration.is_voter(owner) || data_plane_.snapshots().sends(id, owner)) continue;
    for (const auto& peer : status.peers) {
      if (peer.member.node != owner || peer.snapshotting) continue;
      if (peer.match.value + state_.options.raft.transfer_lag_max < status.last_index.value) continue;
      handover_at_[{id, owner}] = at + kHandoverPause;
      ++asked;
      data_plane_.hand_over(*replica, owner);
    }
  }
}

// Who leads the range next: its advertised owner, or one of those that lack little, another one for each range.
NodeId LeadershipTransfers::successor(const Replica& replica) const {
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
    if (!health_.takes_leadership(node, replica.range()) || health_.is_poor_leader(node)) continue;
    if (peer.match.value + state_.options.raft.transfer_lag_max >= status.last_index.value) close.push_back(node);
  }
  if (std::ranges::find(close, owner) != close.end()) return owner;
  return close.empty() ? best : close[replica.range().value % close.size()];
}

bool LeadershipTransfers::hand_over_all() {
  bool leading = false;
  for (const auto& [range, replica] : data_plane_.replicas()) {
    if (replica->core().role() != consensus::Role::kLeader) continue;
    const consensus::Status status = replica->core().status();
    if (status.configuration.voters.size() <= 1) continue;  // nobody to hand it to
    leading = true;
    if (status.transferring_to.value != 0) continue;
    if (const NodeId to = successor(*replica); to.value != 0) replica->step(consensus::Transfer{to});
  }
  return leading;
}

}  // namespace cairn::server
