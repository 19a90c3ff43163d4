// From the words of `cairnd bench` to what it shall run. An error names the option and what it takes. Pure.
#pragma once

#include <vector>

#include "base/result.h"
#include "server/cli/lab/bench/bench_plan.h"
#include "server/cli/parts/command.h"
#include "storage/compaction/simulator.h"

namespace cairn::server {

struct CompactionBenchPlan {
  std::vector<storage::Workload> workloads;
  std::vector<storage::StrategyKind> strategies;
  uint64_t memtables = 0;  // The keys would fill this many memtables.
};

std::vector<CliArgument> protocols_arguments();
Result<BenchPlan> protocols_plan(const CliInput& input);

std::vector<CliArgument> compaction_arguments();
Result<CompactionBenchPlan> compaction_plan(const CliInput& input);

}  // namespace cairn::server
