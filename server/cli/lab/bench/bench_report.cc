#include "server/cli/lab/bench/bench_report.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cmath>
#include <nlohmann/json.hpp>

#include "base/version.h"
#include "server/cli/lab/rules/figure_table.h"
#include "server/cli/parts/terminal_text.h"

namespace cairn::server {
namespace {

// server/admin/console/protocols.js has the same columns.
struct BenchSection {
  std::string_view heading;
  std::vector<FigureColumn> columns;
};

std::vector<BenchSection> protocol_report_table_layouts() {
  const FigureColumn name{"name", "keyspace"};
  return {{"Without faults. Lowest and highest are the ratios to Raft in single rounds. Messages, round trips and "
           "syncs are those of all nodes, per SET.",
           {name,
            {"sets_per_s", "SET/s"},
            {"to_raft", "to Raft", 2},
            {"to_raft_lowest", "lowest", 2},
            {"to_raft_highest", "highest", 2},
            {"p50_ms", "p50 ms", 2},
            {"p99_ms", "p99 ms", 2},
            {"messages", "messages", 2},
            {"round_trips", "round trips", 2},
            {"syncs", "syncs", 3},
            {"raft_p99_beside", "Effect on Raft's p99", 2},
            {"errors", "errors"}}},
          {"A node is killed. Lost writes were answered OK and are gone; stale reads missed such a write that is not.",
           {name,
            {"first_write_ms", "first write ms"},
            {"writes", "writes"},
            {"lost", "lost"},
            {"reads", "reads"},
            {"stale", "stale"}}},
          {"A site is cut off. The first write is measured in another site.",
           {name,
            {"cut_first_write_ms", "first write ms"},
            {"cut_writes", "writes"},
            {"cut_off_writes", "while cut off"},
            {"cut_lost", "lost"},
            {"cut_reads", "reads"},
            {"cut_stale", "stale"}}}};
}

std::string describe_benchmark_setup(const BenchPlan& plan, const BenchMachine& machine) {
  const auto has = [&](std::string_view part) { return std::ranges::count(plan.parts, part) > 0; };
  std::string text = fmt::format("Three sites, {} ms apart each way, on one machine with {} and {}.", plan.delay_ms,
                                 count_text(machine.cores, "core"), machine.in_memory ? "files in memory" : "one disk");
  if (has("speed") || has("neighbours")) {
    text += fmt::format(" {} clients SET {} bytes in {} of {:g} s.", kBenchClients, kBenchValueBytes,
                        count_text(plan.rounds, "round"), in_ms(plan.round) / 1000);
  }
  if (has("kills")) text += fmt::format(" {}.", count_text(plan.faults, "kill"));
  if (has("cuts")) text += fmt::format(" {}.", count_text(plan.faults, "cut"));
  return text;
}

// Counts are whole numbers, and all else has four digits behind the point.
nlohmann::json rounded_figure(const nlohmann::json& value) {
  if (!value.is_number_float()) return value;
  const double rounded = std::round(value.get<double>() * 1e4) / 1e4;
  return rounded == std::floor(rounded) ? nlohmann::json(std::llround(rounded)) : nlohmann::json(rounded);
}

// `run` holds the members that describe the whole run. Each row of the JSON has a line of its own.
BenchReport build_text_and_json_report(std::string heading, const nlohmann::json& run, std::string_view member,
                                       nlohmann::json rows, const std::vector<BenchSection>& sections) {
  std::vector<std::string> lines;
  for (nlohmann::json& row : rows) {
    for (nlohmann::json& value : row) value = rounded_figure(value);
    lines.push_back(row.dump());
  }
  std::string members;
  for (const auto& [name, value] : run.items()) members += fmt::format("\"{}\": {}, ", name, value.dump());
  BenchReport report{.text = std::move(heading) + "\n",
                     .json = fmt::format("{{{}\"{}\": [\n{}\n]}}\n", members, member, fmt::join(lines, ",\n"))};
  for (const BenchSection& section : sections) {
    const std::string table = render_markdown_figure_table(rows, section.columns);
    if (!table.empty()) report.text += fmt::format("\n{}\n\n{}", section.heading, table);
  }
  return report;
}

}  // namespace

BenchReport protocols_report(const BenchPlan& plan, const BenchMachine& machine, const std::string& date,
                             const BenchScores& scores) {
  nlohmann::json rows = nlohmann::json::array();
  for (const BenchKeyspace& keyspace : plan.keyspaces) {
    const auto found = scores.find(keyspace.name);
    if (found == scores.end()) continue;
    nlohmann::json row = found->second;
    row["name"] = keyspace.name;
    rows.push_back(std::move(row));
  }
  const std::string setting = describe_benchmark_setup(plan, machine);
  const std::string hardware = count_text(machine.cores, "core") + (machine.cpu.empty() ? "" : " of " + machine.cpu);
  return build_text_and_json_report(
      fmt::format("Cairn {} on {}, {}.\n{}", kVersion, hardware, date, setting),
      {{"version", kVersion}, {"date", date}, {"machine", hardware}, {"setting", setting}}, "protocols",
      std::move(rows), protocol_report_table_layouts());
}

BenchReport compaction_report(const std::string& setting, const nlohmann::json& rows) {
  return build_text_and_json_report(
      setting, {{"version", kVersion}, {"setting", setting}}, "compaction", rows,
      {{"Bytes written per byte of the clients, runs that a read searches, and bytes kept per live byte.",
        {{"workload", "load"},
         {"name", "strategy"},
         {"write", "write", 2},
         {"read", "runs per key", 2},
         {"space", "space, mean", 2},
         {"space_peak", "space, peak", 2},
         {"temporary", "temporary", 2}}}});
}

}  // namespace cairn::server
