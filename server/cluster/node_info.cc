// Is this node ready, and whom does it reach?
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "server/cluster/node.h"
#include "server/replica/replica.h"

namespace cairn::server {

bool Node::ready(std::string* why) const {
  const auto missing = [&](std::string text) {
    if (why != nullptr) *why = std::move(text);
    return false;
  };
  if (state_.draining) return missing("draining");
  if (state_.identity.node.value == 0) return missing("not joined yet");
  if (!state_.directory_loaded || !state_.directory.cluster()) return missing("the system range is not loaded yet");
  if (state_.directory.foreign()) return missing("the nodes of this copy have not found each other yet");
  if (state_.directory.ranges().empty()) return missing("the ranges are not created yet");
  for (const auto& [id, range] : state_.directory.ranges()) {
    for (const auto& [node, replica] : range.members) {
      if (node == state_.identity.node && range.is_first() && !replicas_.contains(id)) {
        return missing(fmt::format("range {} has no replica here yet", id.value));
      }
    }
  }
  size_t leaderless = 0;
  for (const auto& [id, replica] : replicas_) {
    leaderless += replica->core().leader().value == 0 && shard_of(id).ranges().established(*replica) ? 1 : 0;
  }
  if (leaderless == 0) return true;
  if (why == nullptr) return false;
  *why = fmt::format("{} of the {} ranges here {} no leader", leaderless, replicas_.size(),
                     leaderless == 1 ? "knows" : "know");
  const char* before = "; no answer comes from ";
  for (const PeerView& peer : peers()) {
    if (peer.reachable) continue;
    *why +=
        fmt::format("{}node {} ({})", std::exchange(before, ", "), peer.record.id.value, peer.record.addresses.client);
  }
  return false;
}

bool Node::cluster_ready(std::string* why) const {
  if (!ready(why)) return false;
  const auto missing = [&](std::string text) {
    if (why != nullptr) *why = std::move(text);
    return false;
  };
  const auto system = replicas_.find(kSystemRange);
  const auto configuration = system->second->core().status().configuration;
  const auto staying =
      std::ranges::count_if(state_.directory.nodes(), [](const auto& node) { return !node.second.leaves(); });
  const size_t wanted = std::min<size_t>({state_.directory.cluster()->initial_nodes, static_cast<size_t>(staying), 5});
  if (configuration.joint() || configuration.voters.size() < wanted) {
    return missing(fmt::format("group 0 has {} of {} voters", configuration.voters.size(), wanted));
  }
  return true;
}

std::vector<PeerView> Node::peers() const {
  std::vector<PeerView> peers;
  for (const auto& [id, record] : state_.directory.nodes()) {
    PeerView view;
    view.record = record;
    if (id == state_.identity.node) {
      view.reachable = true;
      view.incarnation = state_.identity.incarnation;
    } else {
      view.reachable = peer(id).reachable;
      view.incarnation = peer(id).incarnation;
    }
    peers.push_back(std::move(view));
  }
  return peers;
}

}  // namespace cairn::server
