// The result of a benchmark, for people and for programs. Pure.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>

#include "server/cli/lab/bench/bench_plan.h"

namespace cairn::server {

struct BenchReport {
  std::string text, json;
};

struct BenchMachine {
  std::string cpu;  // The model of the processor, or empty if the kernel does not name it.
  unsigned cores = 0;
  bool in_memory = false;  // The nodes' files are on a file system in memory.
};

// `date` is the day of the run, as YYYY-MM-DD.
BenchReport protocols_report(const BenchPlan& plan, const BenchMachine& machine, const std::string& date,
                             const BenchScores& scores);
BenchReport compaction_report(const std::string& setting, const nlohmann::json& rows);

}  // namespace cairn::server
