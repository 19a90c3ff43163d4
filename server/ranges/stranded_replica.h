// Says when the replicas of a range may exchange snapshots without a leader. See SurvivorCatchUp.
#pragma once

#include <algorithm>
#include <vector>

#include "consensus/quorum_rule.h"
#include "server/cluster/state/node_state.h"
#include "server/cluster/zones/two_zones.h"
#include "server/replica/replica.h"

namespace cairn::server {

// Whether the replica reaches no quorum, and belongs to the system range or to a moving range with a standby zone. That
// ends when a recovery begins on this node.
inline bool is_stranded(const Replica& replica, const NodeState& node) {
  const auto lacks_quorum = [&](const std::vector<consensus::Member>& voters) {
    const auto counts = [&](NodeId id) { return node.reaches(id) || node.given_up(id); };
    const auto present = static_cast<size_t>(std::ranges::count_if(voters, counts, &consensus::Member::node));
    return !voters.empty() && !consensus::can_elect_and_accept(present, voters.size(), replica.shape().accept_quorum);
  };
  const consensus::Configuration& configuration = replica.core().configuration();
  if (!lacks_quorum(configuration.voters) && !lacks_quorum(configuration.outgoing)) return false;
  if (replica.range() == kSystemRange) return true;
  const sharding::RangeDescriptor* row = node.directory.find_range(replica.range());
  return row != nullptr && !row->joining.empty() && TwoZones(node.directory).quotas(row->keyspace_id).applies();
}

}  // namespace cairn::server
