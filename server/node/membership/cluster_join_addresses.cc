// Tracks the addresses at which this node dials its peers. The system range is not enough: a node gets updates only if
// it reaches the leader, which may be the node that has moved. Nor does any source show which of two addresses is
// newer. So a new address is probed first, and is used only if the peer answers there.
#include <fmt/format.h>

#include <algorithm>

#include "server/cluster/state/node_state.h"
#include "server/node/duties/link_driver.h"
#include "server/node/membership/cluster_join.h"

namespace cairn::server {
namespace {
constexpr Duration kCheckAddressesPause = kSecond;
// The transport gives up on a call before this, so a peer is found on every link that can carry a connection.
constexpr Duration kSlowLinkPatience = 10 * kSecond;
}  // namespace

// Takes peer addresses from a member's answer. That is how the nodes of a restored cluster find each other, since they
// have no saved addresses and their records have those of the original cluster.
void ClusterJoin::learn_peer_addresses(const JoinReplyFrame& answer) {
  if (answer.cluster != state_.identity.cluster) return;
  bool news = false;
  for (const auto& [id, address] : answer.peers) {
    probe_and_switch_peer_address(id, address, NamedBy::kOthers);
    if (id == state_.identity.node || address.empty() || has_recorded_address(id) ||
        !find_or_add_peer_hint(id).address.empty())
      continue;
    find_or_add_peer_hint(id).address = address;
    news = true;
  }
  if (news) save_and_apply_peer_hints();
}

void ClusterJoin::probe_changed_peer_addresses() {
  if (loop_.now() < check_addresses_at_) return;
  check_addresses_at_ = loop_.now() + kCheckAddressesPause;
  for (const auto& [id, record] : state_.directory.nodes())
    probe_and_switch_peer_address(id, record.addresses.peer, NamedBy::kOthers);
  if (move_unsaved_) save_peers_file();
}

// Probes `address`, and switches to it if the node has moved there. An inconclusive probe changes nothing, because the
// address will be reported again.
void ClusterJoin::probe_and_switch_peer_address(NodeId node, const std::string& address, NamedBy named_by) {
  const auto known = std::ranges::find(peers_, node, &PeerHint::node);
  if (node == state_.identity.node || address.empty() || known == peers_.end() || known->address.empty() ||
      known->address == address || !looking_.emplace(node, address).second) {
    return;
  }
  const auto at_new = [this, before = *known, address, named_by,
                       began = loop_.now()](const std::optional<LifeReplyFrame>& there) {
    if (!there || there->cluster != state_.identity.cluster || there->node != before.node)
      return void(looking_.erase({before.node, address}));
    const auto at_old = [this, before, address, named_by, now = *there](const std::optional<LifeReplyFrame>& old) {
      looking_.erase({before.node, address});
      // The peer has restarted or moved meanwhile, so the answers may be outdated.
      if (find_or_add_peer_hint(before.node) != before) return;
      const bool still_there = old && old->uuid == now.uuid && old->cluster == now.cluster;
      // If one process answers at both addresses, only that process may choose between them. A second process runs on a
      // copied data directory, and is ignored.
      if (!still_there || (old->life == now.life && named_by == NamedBy::kItself))
        switch_peer_address(before.node, address);
    };
    // The way to the old address may be as slow as that to the new one.
    query_identity_at(before.address, at_old, kAnswerLimit + 2 * (loop_.now() - began));
  };
  query_identity_at(address, at_new, kSlowLinkPatience);
}

void ClusterJoin::switch_peer_address(NodeId node, const std::string& address) {
  loop_.note(LogLevel::kInfo,
             fmt::format("node {} has moved from {} to {}", node.value, find_or_add_peer_hint(node).address, address));
  if (has_recorded_address(node)) {
    const NodeAddresses& old = state_.directory.nodes().at(node).addresses;
    announced_[node] = {old.peer, old};
    announced_[node].addresses.peer = address;
  }
  find_or_add_peer_hint(node).address = address;
  move_unsaved_ = true;
  save_and_apply_peer_hints();
}

bool ClusterJoin::has_recorded_address(NodeId node) const {
  const auto record = state_.directory.nodes().find(node);
  return record != state_.directory.nodes().end() && !record->second.addresses.peer.empty();
}

void ClusterJoin::save_and_apply_peer_hints() {
  save_peers_file();
  update_peers();
}

PeerHint& ClusterJoin::find_or_add_peer_hint(NodeId node) {
  const auto at = std::ranges::lower_bound(peers_, node, {}, &PeerHint::node);
  if (at != peers_.end() && at->node == node) return *at;
  PeerHint fresh;
  fresh.node = node;
  return *peers_.insert(at, std::move(fresh));
}

void ClusterJoin::save_peers_file() {
  if (const auto saved = save_peers(*env_.fs, state_.options.data_dir, peers_); !saved) {
    // The file is only a cache.
    return loop_.note(LogLevel::kWarn, "PEERS could not be written: " + to_string(saved.error()));
  }
  move_unsaved_ = false;
}

void ClusterJoin::update_peers() {
  state_.directory.set_own_cluster(state_.identity.cluster);
  if (!taking_part_) return;
  const auto& records = state_.directory.nodes();
  std::erase_if(announced_, [&](const auto& entry) {
    const auto record = records.find(entry.first);
    return record == records.end() || record->second.addresses.peer != entry.second.recorded;
  });
  std::map<NodeId, std::string> addresses;
  for (const auto& [id, record] : records) {
    if (!record.addresses.peer.empty()) addresses[id] = record.addresses.peer;
  }
  for (const auto& [id, change] : announced_) addresses[id] = change.addresses.peer;
  for (const PeerHint& peer : peers_) {
    if (!peer.address.empty()) addresses[peer.node] = peer.address;
  }
  addresses.erase(state_.identity.node);
  std::erase_if(addresses, [](const auto& entry) { return entry.second.empty(); });
  for (const auto& [id, record] : state_.directory.all_nodes()) {
    const bool forgotten = state_.given_up(id) || record.membership == Membership::kLost ||
                           (record.membership == Membership::kGone && !state_.peer(id).reachable);
    if (forgotten && addresses.contains(id)) addresses[id].clear();
  }
  bool changed = false;
  for (const auto& [id, address] : addresses) {
    env_.data->set_address(id, address);
    std::string& known = find_or_add_peer_hint(id).address;
    changed = changed || known != address;
    known = address;
  }
  if (links_) links_->set_peers({addresses.begin(), addresses.end()});
  if (changed) save_peers_file();
}

}  // namespace cairn::server
