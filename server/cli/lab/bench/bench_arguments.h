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

std::vector<CliArgument> protocol_bench_arguments();
Result<BenchPlan> parse_protocol_bench_plan(const CliInput& input);

std::vector<CliArgument> compaction_bench_arguments();
Result<CompactionBenchPlan> parse_compaction_bench_plan(const CliInput& input);

}  // namespace cairn::server
