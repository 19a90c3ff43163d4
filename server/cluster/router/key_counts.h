// The numbers of keys that INFO keyspace shows to a plain client, put together from what the replicas count.
#pragma once

#include <span>
#include <string>

#include "server/call/peers.h"

namespace cairn::server {

class Ranges;

// Returns the counts of all replicas on this node, for count_cluster_keys() on any node.
std::string report_key_counts(const Ranges& ranges);
// Counts each range once, by the replica that has applied most. A range that no report names counts as empty.
KeyCounts count_cluster_keys(const Ranges& ranges, std::span<const std::string> reports);

}  // namespace cairn::server
