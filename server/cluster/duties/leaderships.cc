#include "server/cluster/duties/leaderships.h"

#include <algorithm>
#include <vector>

#include "server/cluster/node.h"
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

void Leaderships::hand_back() {
  if (node_.state_.draining || !node_.state_.directory_loaded) return;
  const Instant at = node_.now();
  const size_t most = kHandoversAtOnce + node_.replicas_.size() / kReplicasAHandover;
  size_t asked = 0;
  std::erase_if(handover_at_, [&](const auto& pause) { return at >= pause.second; });
  for (Replica* replica : node_.attended()) {
    const RangeId id = replica->range();
    if (id == kSystemRange || asked >= most || !replica->leads()) continue;
    const NodeId owner = node_.state_.directory.owner(id);
    if (owner == node_.state_.identity.node || !may_lead(node_.state_.directory.find_range(id), owner)) continue;
    if (owner.value == 0 || !node_.peer(owner).reachable || node_.peer(owner).held.value == 0 ||
        node_.state_.leaving.leaving(owner) || !node_.health_.takes_leadership(owner, id) ||
        node_.health_.is_slower(owner)) {
      continue;
    }
    if (handover_at_.contains({id, owner})) continue;
    const consensus::Status status = replica->core().status();
    if (!status.configuration.is_voter(owner) || node_.shard_of(id).snapshots().sends(id, owner)) continue;
    for (const auto& peer : status.peers) {
      if (peer.member.node != owner || peer.snapshotting) continue;
      if (peer.match.value + node_.state_.options.raft.transfer_lag_max < status.last_index.value) continue;
      handover_at_[{id, owner}] = at + kHandoverPause;
      ++asked;
      node_.shard_of(id).hand_over(*replica, owner);
    }
  }
}

// Who leads the range next: its advertised owner, or one of those that lack little, another one for each range.
NodeId Leaderships::successor(const Replica& replica) const {
  const consensus::Status status = replica.core().status();
  const NodeId owner = node_.state_.directory.owner(replica.range());
  std::vector<NodeId> close;
  NodeId best;
  LogIndex match;
  for (const auto& peer : status.peers) {
    const NodeId node = peer.member.node;
    if (!peer.voter || !node_.peer(node).reachable || node_.state_.leaving.leaving(node)) continue;
    if (best.value == 0 || peer.match > match) {
      best = node;
      match = peer.match;
    }
    if (!node_.health_.takes_leadership(node, replica.range()) || node_.health_.is_slower(node)) continue;
    if (peer.match.value + node_.state_.options.raft.transfer_lag_max >= status.last_index.value) close.push_back(node);
  }
  if (std::ranges::find(close, owner) != close.end()) return owner;
  return close.empty() ? best : close[replica.range().value % close.size()];
}

bool Leaderships::hand_over_all() {
  bool leading = false;
  for (const auto& [range, replica] : node_.replicas_) {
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
