// The pure parts of `cairnd bench`.
#include <array>
#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>

#include "base/version.h"
#include "server/cli/lab/bench/bench_arguments.h"
#include "server/cli/lab/bench/bench_facts.h"
#include "server/cli/lab/bench/bench_report.h"
#include "server/cli/lab/rules/client_history.h"
#include "server/cli/lab/rules/figure_table.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {

size_t answered_write(ClientHistory& history, FaultSide side, Instant began, Instant answered) {
  const size_t write = history.begin_write(side, began);
  history.acknowledge(write, answered);
  return write;
}

CliInput bench_input(const std::string& option, const std::string& value) {
  return {.given = {{option, {value}}}, .settings = {}};
}

template <class Plan>
std::string refusal_of_plan(const Result<Plan>& plan) {
  return plan ? "" : plan.error().message;
}

}  // namespace

TEST_CASE("only a write that was answered OK can be lost", "[bench]") {
  ClientHistory history;
  const size_t kept = answered_write(history, FaultSide::kStruck, 1, 2);
  const size_t gone = answered_write(history, FaultSide::kStruck, 3, 4);
  history.miss_at_end(gone);
  history.miss_at_end(history.begin_write(FaultSide::kStruck, 5));
  CHECK(history.acknowledged_write_numbers() == std::vector{kept, gone});
  CHECK(history.count_operations_and_anomalies().writes == 2);
  CHECK(history.count_operations_and_anomalies().lost == 1);
}

TEST_CASE("a read is stale if it misses an earlier write that is not lost", "[bench]") {
  ClientHistory history;
  const size_t write = answered_write(history, FaultSide::kStruck, 10, 20);
  history.read(write, 15, false);  // the write was under way
  history.read(write, 30, true);
  history.read(history.begin_write(FaultSide::kSpared, 10), 30, false);
  CHECK(history.count_operations_and_anomalies().stale == 0);
  history.read(write, 25, false);
  CHECK(history.count_operations_and_anomalies().stale == 1);
  history.miss_at_end(write);
  CHECK(history.count_operations_and_anomalies().stale == 0);
  CHECK(history.count_operations_and_anomalies().reads == 4);
}

TEST_CASE("a side of a fault is credited only with writes that began and were acknowledged during the fault",
          "[bench]") {
  ClientHistory history;
  answered_write(history, FaultSide::kSpared, 90, 101);
  answered_write(history, FaultSide::kSpared, 100, 170);
  answered_write(history, FaultSide::kSpared, 110, 150);
  answered_write(history, FaultSide::kStruck, 110, 201);
  history.begin_write(FaultSide::kStruck, 120);
  CHECK(history.count_writes_acked_between(FaultSide::kSpared, 100, 200).count == 2);
  CHECK(history.count_writes_acked_between(FaultSide::kSpared, 100, 200).first_after == 50);
  CHECK(!history.count_writes_acked_between(FaultSide::kStruck, 100, 200).first_after);
  CHECK(history.count_writes_acked_between(FaultSide::kStruck, 100, kNever).count == 1);
}

TEST_CASE("a table of figures leaves out empty rows and columns", "[bench]") {
  const std::array<FigureColumn, 4> columns{{{"name", "name"}, {"n", "n"}, {"none", "none"}, {"x", "share", 2}}};
  const auto rows = nlohmann::json::parse(R"([{"name": "a", "n": 1234567, "x": 0.126}, {"name": "b"},
                                              {"name": "longer", "n": 123}])");
  CHECK(render_markdown_figure_table(rows, columns) ==
        "| name   |         n | share |\n"
        "| ------ | --------: | ----: |\n"
        "| a      | 1,234,567 |  0.13 |\n"
        "| longer |       123 |       |\n");
  CHECK(render_markdown_figure_table(nlohmann::json::parse(R"([{"name": "b"}])"), columns).empty());
}

TEST_CASE("quantiles interpolate between neighbouring values", "[bench]") {
  CHECK(quantile_of({}, 0.5) == 0);
  CHECK(quantile_of({7}, 0.99) == 7);
  CHECK(quantile_of({4, 1, 3, 2}, 0.5) == 2.5);
  CHECK(quantile_of({4, 1, 3, 2}, 1) == 4);
}

TEST_CASE("a range counts as settled when it is healthy and its preferred node leads it", "[bench]") {
  auto rows = nlohmann::json::parse(R"([{"slots": null},
      {"keyspace": "k", "slots": [70, 71], "advertised_owner": 2, "state": "healthy", "replicas": [
       {"node": 1, "role": "follower", "reachable": true}, {"node": 2, "role": "leader", "reachable": true}]}])");
  const BenchRange range = parse_bench_ranges(rows.dump()).at(0);
  CHECK(range.at_rest);
  CHECK(range.nodes == std::vector<uint64_t>{1, 2});
  CHECK(sharding::key_slot(find_hash_tag_in_range(range) + "any") / 2 == 35);
  SECTION("another owner") { rows[1]["advertised_owner"] = 1; }
  SECTION("degraded") { rows[1]["state"] = "degraded"; }
  SECTION("a silent replica") { rows[1]["replicas"][0]["reachable"] = false; }
  SECTION("a learner") { rows[1]["replicas"][0]["role"] = "learner"; }
  CHECK(!parse_bench_ranges(rows.dump()).at(0).at_rest);
  for (const char* other : {"", R"({"status": 503})", "[{}]"}) CHECK(parse_bench_ranges(other).empty());
}

TEST_CASE("the total of a metric has all its series and no others", "[bench]") {
  CHECK(metric_total("# HELP a 7\na 1\na{x=\"y z\"} 2.5\na_more 100\na 1e3\n", "a") == 1003.5);
}

TEST_CASE("the options of a benchmark are checked", "[bench]") {
  using Catch::Contains;
  CHECK(parse_protocol_bench_plan({}).value().keyspaces.size() == kBenchKeyspaces.size());
  CHECK(parse_protocol_bench_plan(bench_input("--only", "cuts,speed,cuts")).value().parts ==
        std::vector<std::string_view>{"speed", "cuts"});
  CHECK(parse_protocol_bench_plan(bench_input("--seconds", "0.25")).value().round == 250 * kMillisecond);
  for (const char* seconds : {"nan", "inf", "0", "-1", "1s", ""})
    CHECK_THAT(refusal_of_plan(parse_protocol_bench_plan(bench_input("--seconds", seconds))),
               Contains("from 0.05 to 60"));
  for (const char* names : {"paxos", "raft,", ""})
    CHECK_THAT(refusal_of_plan(parse_protocol_bench_plan(bench_input("--keyspaces", names))),
               Contains("some of raft,multipaxos"));
  CHECK_THAT(refusal_of_plan(parse_compaction_bench_plan(bench_input("--memtables", "0"))),
             Contains("--memtables takes"));
}

TEST_CASE("a report has the tables of the parts that ran", "[bench]") {
  BenchPlan plan = parse_protocol_bench_plan(bench_input("--only", "kills")).value();
  plan.delay_ms = 50;
  const BenchReport report = protocols_report(plan, {.cpu = "Z80", .cores = 2, .in_memory = true}, "2027-01-31",
                                              {{"zab", {{"lost", 3}}}, {"sites", {{"first_write_ms", 1.234567}}}});
  CHECK_THAT(report.text, Catch::Contains("50 ms apart") && Catch::Contains("files in memory. 3 kills.") &&
                              Catch::Contains("A node is killed") && !Catch::Contains("cut off"));
  CHECK(nlohmann::json::parse(report.json).at("protocols").dump() ==
        R"([{"lost":3,"name":"zab"},{"first_write_ms":1.2346,"name":"sites"}])");
  const nlohmann::json run = nlohmann::json::parse(report.json);
  CHECK(run.at("version") == kVersion);
  CHECK(run.at("date") == "2027-01-31");
  CHECK(run.at("machine") == "2 cores of Z80");
}

}  // namespace cairn::server
