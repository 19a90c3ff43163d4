#include "server/routing/routing.h"

#include <algorithm>

#include "server/cluster/state/node_state.h"

namespace cairn::server {

void Routing::liveness_changed(NodeId peer, bool newly_connected) {
  relay_.set_reachable(peer, node_.peer(peer).reachable);
  if (!newly_connected) return;
  sender_.send(peer, UnderstandsFrame{UnderstandsFrame::kAll}.encode());
  router_.invalidate_remote_log_positions();
}

// Per-connection state is dropped only when the connection breaks, not when the peer merely stops answering.
void Routing::peer_lost(const PeerLoss& loss) {
  const NodeId peer = loss.peer;
  if (!loss.concerns_commands()) return;
  const auto for_lost_channels = [&](const auto& tell) {
    if (loss.data) tell(Channel::kData);
    if (loss.large) tell(Channel::kLarge);
  };
  switch (loss.cause) {
    case PeerLoss::Cause::kUnreachable:
      router_.peer_lost(peer);
      relay_.peer_lost(peer);
      return;
    case PeerLoss::Cause::kDisconnected:
      relay_.peer_lost(peer);
      for_lost_channels([&](Channel channel) {
        relay_.connection_lost(peer, channel);
        router_.peer_commands().connection_lost(peer, channel);
      });
      router_.peer_lost(peer);
      return;
    case PeerLoss::Cause::kUnsent:
      for_lost_channels([&](Channel channel) { relay_.connection_lost(peer, channel); });
      if (loop_.stopped()) return;
      for_lost_channels([&](Channel channel) { router_.forwarding().peer_unsent(peer, channel == Channel::kLarge); });
      return;
  }
}

bool Routing::owes_peers() {
  return router_.peer_commands().owes_answers() || std::ranges::any_of(node_.liveness, [this](const auto& entry) {
           const auto& [node, report] = entry;
           return report.liveness.reachable && relay_.understands(node, UnderstandsFrame::kLeaving) &&
                  !node_.leaving.noted(node);
         });
}

}  // namespace cairn::server
