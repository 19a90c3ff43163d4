#include "server/routing/routing.h"

#include <algorithm>

#include "server/cluster/state/node_state.h"

namespace cairn::server {

void Routing::update_reachability_and_announce(NodeId peer, bool newly_connected) {
  relay_.set_reachable(peer, node_.peer(peer).reachable);
  if (!newly_connected) return;
  sender_.send(peer, GreetingFrame{}.encode());
  router_.invalidate_remote_log_positions();
}

// Per-connection state is dropped only when the connection breaks, not when the peer merely stops answering.
void Routing::propagate_peer_loss(const PeerLoss& loss) {
  const NodeId peer = loss.peer;
  if (!loss.concerns_commands()) return;
  const auto for_lost_channels = [&](const auto& tell) {
    if (loss.data) tell(Channel::kData);
    if (loss.large) tell(Channel::kLarge);
  };
  switch (loss.cause) {
    case PeerLoss::Cause::kUnreachable:
      router_.cancel_work_with_lost_peer(peer);
      relay_.notify_origins_of_lost_peer(peer);
      return;
    case PeerLoss::Cause::kDisconnected:
      relay_.notify_origins_of_lost_peer(peer);
      for_lost_channels([&](Channel channel) {
        relay_.greet_again(peer, channel);
        router_.peer_commands().drop_connection_state(peer, channel);
      });
      router_.cancel_work_with_lost_peer(peer);
      return;
    case PeerLoss::Cause::kUnsent:
      for_lost_channels([&](Channel channel) { relay_.greet_again(peer, channel); });
      if (loop_.stopped()) return;
      for_lost_channels([&](Channel channel) { router_.forwarding().peer_unsent(peer, channel == Channel::kLarge); });
      return;
  }
}

bool Routing::must_await_peers_before_exit() {
  return router_.peer_commands().owes_answers() || std::ranges::any_of(node_.liveness, [this](const auto& entry) {
           const auto& [node, report] = entry;
           return report.liveness.reachable && relay_.has_connected(node) && !node_.leaving.noted(node);
         });
}

}  // namespace cairn::server
