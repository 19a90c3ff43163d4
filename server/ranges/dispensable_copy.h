// Says whether a range can do without the rows that this node has of it.
#pragma once

namespace cairn::server {

class Replica;
struct NodeState;

// True if the reachable other voters with sound copies can elect a leader and accept its entries, in both halves of a
// joint configuration. They then have all that this copy has applied. With a small write_quorum, a majority may not.
// It is never true of the system range, without which a node is of no use.
bool is_dispensable(const Replica& replica, const NodeState& node);

}  // namespace cairn::server
