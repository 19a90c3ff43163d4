#include "server/cli/lab/bench/bench_commands.h"

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <linux/magic.h>
#include <sched.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <csignal>
#include <cstdio>
#include <cstring>
#include <ctime>
#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>

#include "base/text.h"
#include "server/cli/lab/bench/bench_arguments.h"
#include "server/cli/lab/bench/bench_report.h"
#include "server/cli/lab/bench/fault_bench.h"
#include "server/cli/lab/bench/speed_bench.h"
#include "server/cli/lab/rig/lab_cluster.h"
#include "server/cli/parts/terminal_text.h"
#include "server/daemon/daemon.h"

namespace cairn::server {
namespace {

constexpr int kExitBenchInterrupted = 130;

// Prints to standard error, and tolerates that it is closed.
void print_bench_message(const std::string& text) {
  (void)std::fputs(("cairnd bench: " + terminal_text(text) + "\n").c_str(), stderr);
}

int report_bench_failure(const Error& error) {
  print_bench_message(LabCluster::interrupted() ? "interrupted" : error.message);
  return LabCluster::interrupted() ? kExitBenchInterrupted : rig_exit_code(error);
}

// Checks that the output file is writable before the benchmark runs for minutes. The file stays unchanged.
Result<void> check_output_file_writable(const CliInput& input) {
  if (!input.has("--out")) return {};
  const std::filesystem::path file = input.text("--out");
  const auto wrong = [&](std::string_view why) {
    return Error{ErrorCode::kInvalidArgument, fmt::format("--out '{}': {}", file.string(), why)};
  };
  std::error_code ignored;
  if (!file.has_filename() || std::filesystem::is_directory(file, ignored)) return wrong("name a file");
  const std::filesystem::path needed = std::filesystem::exists(file, ignored) ? file : file.parent_path() / ".";
  if (::access(needed.c_str(), W_OK) != 0) return wrong(std::strerror(errno));
  return {};
}

int print_and_save_bench_report(const CliInput& input, const BenchReport& report) {
  bool saved = true;
  if (input.has("--out")) {
    std::ofstream file(input.text("--out"));
    file << report.json;
    file.close();
    saved = !file.fail();
    if (!saved) print_bench_message(fmt::format("--out '{}': {}", input.text("--out"), std::strerror(errno)));
  }
  const bool printed = std::fputs((input.has("--json") ? report.json : report.text).c_str(), stdout) >= 0;
  return saved && printed && std::fflush(stdout) == 0 ? kExitClean : kExitRunTime;
}

std::string read_cpu_model() {
  std::ifstream cpuinfo("/proc/cpuinfo");
  for (std::string line; std::getline(cpuinfo, line);) {
    if (line.starts_with("model name"))
      return terminal_text(trimmed(std::string_view(line).substr(line.find(':') + 1)));
  }
  return {};
}

std::string today_in_utc() { return fmt::format("{:%F}", fmt::gmtime(std::time(nullptr))); }

BenchMachine describe_bench_machine() {
  cpu_set_t cores{};
  ::sched_getaffinity(0, sizeof cores, &cores);
  std::error_code ignored;
  struct statfs files {};
  ::statfs(std::filesystem::temp_directory_path(ignored).c_str(), &files);
  return {.cpu = read_cpu_model(),
          .cores = static_cast<unsigned>(CPU_COUNT(&cores)),
          .in_memory = files.f_type == TMPFS_MAGIC};
}

// A closed terminal or pipe must not leave the directory of a cluster behind. The rig takes SIGINT and SIGTERM.
void set_up_signals_for_cleanup() {
  (void)std::signal(SIGPIPE, SIG_IGN);
  const auto as_sigterm = [](int /*signal*/) { (void)std::raise(SIGTERM); };
  // Under nohup, SIGHUP stays ignored.
  if (std::signal(SIGHUP, as_sigterm) == SIG_IGN) (void)std::signal(SIGHUP, SIG_IGN);
}

Result<BenchReport> bench_protocols(const CliInput& input) {
  CAIRN_TRY(const BenchPlan plan, parse_protocol_bench_plan(input));
  CAIRN_TRY_VOID(check_output_file_writable(input));
  const std::map<std::string_view, decltype(&measure_speed)> parts{{"speed", measure_speed},
                                                                   {"neighbours", measure_noisy_neighbour_impact},
                                                                   {"kills", measure_impact_of_node_kills},
                                                                   {"cuts", measure_network_partitions}};
  set_up_signals_for_cleanup();
  BenchScores scores;
  for (size_t i = 0; i < plan.parts.size(); ++i) {
    print_bench_message(fmt::format("{} ({} of {})", plan.parts[i], i + 1, plan.parts.size()));
    const Result<void> measured = parts.at(plan.parts[i])(plan, scores);
    if (!measured) return with_context(measured.error(), plan.parts[i]);
  }
  return protocols_report(plan, describe_bench_machine(), today_in_utc(), scores);
}

Result<BenchReport> bench_compaction(const CliInput& input) {
  constexpr uint64_t kMemtableRows = 128, kRowBytes = 128;
  CAIRN_TRY(const CompactionBenchPlan plan, parse_compaction_bench_plan(input));
  CAIRN_TRY_VOID(check_output_file_writable(input));
  const uint64_t keys = plan.memtables * kMemtableRows;
  nlohmann::json rows = nlohmann::json::array();
  for (const storage::Workload workload : plan.workloads) {
    for (const storage::StrategyKind strategy : plan.strategies) {
      const storage::SimulatorResult costs =
          storage::simulate(storage::simulator_options(strategy, keys, kMemtableRows, kRowBytes), workload, keys);
      rows.push_back(
          {{"workload", to_string(workload)},
           {"name", to_string(strategy)},
           {"write", costs.write_amp},
           {"read", costs.read_runs_mean},
           {"space", costs.space_amp_mean},
           {"space_peak", costs.space_amp_peak},
           {"temporary", static_cast<double>(costs.temp_bytes_peak) / static_cast<double>(costs.live_bytes)}});
    }
  }
  return compaction_report(
      fmt::format("The engine's strategies on a model without I/O. The keys would fill {} memtables.", plan.memtables),
      rows);
}

CliCommand bench_command(std::string_view name, std::string_view summary, std::vector<CliArgument> arguments,
                         Result<BenchReport> (*measure)(const CliInput&)) {
  return {.name = name, .summary = summary, .arguments = std::move(arguments), .run = [measure](const CliInput& input) {
            const Result<BenchReport> report = measure(input);
            return report ? print_and_save_bench_report(input, *report) : report_bench_failure(report.error());
          }};
}

}  // namespace

void add_bench_commands(CliTable& table) {
  table.push_back({.name = "bench", .summary = "compare the choices of a keyspace on this machine"});
  table.push_back(bench_command("bench protocols",
                                "measure speed, failover, lost writes and stale reads, on temporary clusters",
                                protocol_bench_arguments(), bench_protocols));
  table.push_back(bench_command("bench compaction", "compute the write, read and space amplification of each strategy",
                                compaction_bench_arguments(), bench_compaction));
}

}  // namespace cairn::server
