#include "server/ranges/dispensable_copy.h"

#include <algorithm>

#include "consensus/quorum_rule.h"
#include "server/cluster/state/node_state.h"
#include "server/replica/replica.h"

namespace cairn::server {

bool has_quorum_without_replica(const Replica& replica, const NodeState& node) {
  const consensus::Configuration& members = replica.core().configuration();
  const auto is_sound = [&](const consensus::Member& voter) {
    return voter.node != node.identity.node && node.peer(voter.node).reachable &&
           node.damaged_copies.contains(voter.node) && !node.is_damaged(voter.node, replica.range());
  };
  const auto has_quorums = [&](const std::vector<consensus::Member>& voters) {
    const auto sound = static_cast<size_t>(std::ranges::count_if(voters, is_sound));
    return consensus::can_elect_and_accept(sound, voters.size(), replica.shape().accept_quorum);
  };
  return replica.range() != kSystemRange && has_quorums(members.voters) &&
         (!members.joint() || has_quorums(members.outgoing));
}

}  // namespace cairn::server
