#include "server/ranges/dispensable_copy.h"

#include <algorithm>

#include "server/cluster/state/node_state.h"
#include "server/replica/replica.h"

namespace cairn::server {

bool is_dispensable(const Replica& replica, const NodeState& node) {
  const auto& voters = replica.core().configuration().voters;
  const auto is_sound = [&](const consensus::Member& voter) {
    return voter.node != node.identity.node && node.peer(voter.node).reachable &&
           node.damaged_copies.contains(voter.node) && !node.is_damaged(voter.node, replica.range());
  };
  return replica.range() != kSystemRange && 2 * std::ranges::count_if(voters, is_sound) > std::ssize(voters);
}

}  // namespace cairn::server
