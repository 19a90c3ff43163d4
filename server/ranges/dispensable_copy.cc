#include "server/ranges/dispensable_copy.h"

#include <algorithm>

#include "consensus/quorum_rule.h"
#include "server/cluster/state/node_state.h"
#include "server/cluster/zones/two_zones.h"
#include "server/replica/replica.h"

namespace cairn::server {

bool is_other_sound_replica(NodeId other, RangeId range, const NodeState& node) {
  return other != node.identity.node && node.peer(other).reachable && node.damaged_copies.contains(other) &&
         !node.is_damaged(other, range);
}

bool has_quorum_without_replica(const Replica& replica, const NodeState& node) {
  const consensus::Configuration& members = replica.core().configuration();
  const auto is_sound = [&](const consensus::Member& voter) {
    return is_other_sound_replica(voter.node, replica.range(), node);
  };
  const auto has_quorums = [&](const std::vector<consensus::Member>& voters) {
    const auto sound = static_cast<size_t>(std::ranges::count_if(voters, is_sound));
    return consensus::can_elect_and_accept(sound, voters.size(), replica.shape().accept_quorum);
  };
  return replica.range() != kSystemRange && has_quorums(members.voters) &&
         (!members.joint() || has_quorums(members.outgoing));
}

bool is_last_standby_replica(const Replica& replica, const NodeState& node) {
  const TwoZones zones(node.directory);
  const sharding::ZoneQuotas quotas = zones.quotas(replica.keyspace());
  const auto can_stand_in = [&](const consensus::Member& voter) {
    return zones.is_in(voter.node, quotas.standby) && is_other_sound_replica(voter.node, replica.range(), node);
  };
  return quotas.applies() && zones.is_in(node.identity.node, quotas.standby) &&
         std::ranges::none_of(replica.core().configuration().voters, can_stand_in);
}

}  // namespace cairn::server
