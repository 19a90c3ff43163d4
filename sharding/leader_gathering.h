// Chooses the nodes that lead a keyspace whose commands often span ranges (docs/operating/placement.md). Such a command
// is cheapest when one node leads all its ranges. Pure.
#pragma once

#include <cstddef>
#include <map>
#include <vector>

#include "sharding/planner.h"

namespace cairn::sharding {

// Returns the next value of `facts.gathering_node`. It keeps the present node unless another one is clearly better, or
// if no node can lead. `other_keyspaces` counts the other keyspaces whose leaders are together on each node.
NodeId choose_gathering_node(const ClusterFacts& facts, const std::map<NodeId, size_t>& other_keyspaces);

// Returns `facts.gathering_node`, followed by a few nodes for the ranges that have no replica there. The result is
// empty if leaders should spread, as they do while the event loop of that node is saturated.
std::vector<NodeId> choose_gathering_nodes(const ClusterFacts& facts);

}  // namespace cairn::sharding
