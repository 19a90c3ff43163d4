#include "server/ranges/convergent/quorum_room.h"

#include "server/cluster/state/node_state.h"

namespace cairn::server {

bool fits_on_every_peer(const NodeState& node, uint64_t bytes) {
  return RoomShare::is_ample(node.full.least_peer_room, node.full.nodes, bytes);
}

bool is_too_large_for_quorum(const NodeState& node, const ConvergentRange& range, const consensus::Quorum& quorum,
                             uint64_t bytes) {
  bytes += bytes / 4;  // A replica may have less room than it has last reported.
  consensus::Quorum::Nodes all = 0, with_room = 0;
  for (const NodeId replica : range.replicas.all) {
    const bool refuses =
        replica != node.identity.node && node.peer(replica).reachable &&
        RoomShare(node.full.room_of(replica), node.full.nodes).is_too_large({EntryDemand::Kind::kAdds, bytes});
    all |= bit_of(range.replicas, replica);
    if (!refuses) with_room |= bit_of(range.replicas, replica);
  }
  return quorum.is_satisfied_by(all) && !quorum.is_satisfied_by(with_room);
}

}  // namespace cairn::server
