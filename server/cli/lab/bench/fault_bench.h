// The parts of `cairnd bench protocols` with faults. All keyspaces take reads and writes at once, each in a range that
// the struck node leads or owns. Times are medians of the faults, and counts are sums.
#pragma once

#include "base/result.h"
#include "server/cli/lab/bench/bench_plan.h"

namespace cairn::server {

// Kills each of three nodes in turn with SIGKILL. What a node has on a delayed link is lost with it.
Result<void> measure_impact_of_node_kills(const BenchPlan& plan, BenchScores& scores);
// Measures a network partition: one site loses its links to the two others. That site has a second node, which can
// stand in for a replica.
Result<void> measure_network_partitions(const BenchPlan& plan, BenchScores& scores);

}  // namespace cairn::server
