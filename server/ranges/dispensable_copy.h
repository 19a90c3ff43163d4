// Says whether a range can do without the rows that this node has of it.
#pragma once

#include "base/types.h"

namespace cairn::server {

class Replica;
struct NodeState;

// Whether `other` is another node that is reachable, has reported its health, and has not called its replica corrupt.
bool is_other_sound_replica(NodeId other, RangeId range, const NodeState& node);

// True if the other reachable, healthy voters can elect a leader and commit, in both halves of a joint configuration.
// They then have all that this replica has applied, which a mere majority may not under a small write_quorum. Always
// false for the system range, which every node needs.
bool has_quorum_without_replica(const Replica& replica, const NodeState& node);

// Whether this node is in the range's standby zone, and reaches no other healthy voter there.
bool is_last_standby_replica(const Replica& replica, const NodeState& node);

}  // namespace cairn::server
