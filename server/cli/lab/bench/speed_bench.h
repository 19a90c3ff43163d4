// The parts of `cairnd bench protocols` without faults. The keyspaces take turns, and each figure is a median of
// rounds.
#pragma once

#include "base/result.h"
#include "server/cli/lab/bench/bench_plan.h"

namespace cairn::server {

// Throughput and latency at the highest load, and what one SET costs all nodes together.
Result<void> measure_speed(const BenchPlan& plan, BenchScores& scores);
// The p99 of a Raft keyspace beside each keyspace, as a share of its p99 beside a second Raft keyspace. Both get a
// tenth of Raft's highest load.
Result<void> measure_noisy_neighbour_impact(const BenchPlan& plan, BenchScores& scores);

}  // namespace cairn::server
