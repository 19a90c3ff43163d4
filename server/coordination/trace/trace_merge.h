// Merges the trace steps that several nodes have recorded for one command into one timeline. Pure.
#pragma once

#include <map>
#include <set>
#include <vector>

#include "server/cluster/wire/replica_report.h"

namespace cairn::server {

// What one node has told of a trace. The report was made between `asked_at` and its `heard_at`, both by the clock of
// the client's node.
struct TracePart {
  ReplicaReport report;
  Instant asked_at = 0;
};
using TraceParts = std::map<NodeId, TracePart>;

struct MergedStep {
  Duration time = 0;  // The time since the first step.
  NodeId node;
  const ReplicaReport::Event* event = nullptr;  // It points into the parts.
  size_t sent_in = 0;  // For the arrival of a message, the number of the step that has sent it, from 1. Otherwise 0.
};

// Returns the nodes at the other end of their messages.
std::set<NodeId> message_peers_in_trace(const TraceParts& parts);
// Whether no node expects further steps, and every message between the nodes of `parts` has both of its ends.
bool is_trace_complete(const TraceParts& parts);

// The clocks of the nodes have nothing in common. But a message arrives after it was sent, which bounds the offset
// between two clocks from both sides. The middle between the bounds is taken.
// Invariant: the steps of a node keep their order, no message arrives before it was sent, and times never fall.
// Requires: `parts` has `origin`.
std::vector<MergedStep> merge_steps_in_causal_order(const TraceParts& parts, NodeId origin);

}  // namespace cairn::server
