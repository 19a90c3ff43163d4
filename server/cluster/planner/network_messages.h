// Builds the status messages about network faults between nodes, and about failing client commands.
#pragma once

#include <vector>

#include "server/cluster/planner/cluster_health.h"

namespace cairn::server {

inline constexpr const char* kRejectedHint =
    "Compare peer.secret, the certificates and the versions of the nodes; their logs name the cause. No data is lost.";

// The messages about slow and cut-off nodes, refused handshakes, and faulty links. Pure.
std::vector<HealthMessage> network_health_messages(const HealthView& view);
// Whether one of those messages says why this node does not reach `node`.
bool network_fault_explains_silence(const HealthView& view, const HealthView::Node& node);
// Says which nodes are on probation although no message blames them any more.
std::vector<HealthMessage> node_probation_messages(const HealthView& view);
// Returns the messages about failing commands and stalled commits. They describe symptoms, and name no faulty node.
std::vector<HealthMessage> command_failure_and_stall_messages(const HealthView& view);

}  // namespace cairn::server
