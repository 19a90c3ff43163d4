#include "server/cli/lab/bench/speed_bench.h"

#include <algorithm>

#include "server/cli/lab/bench/set_load_generator.h"
#include "server/cli/lab/rules/figure_table.h"

namespace cairn::server {
namespace {

using RoundScores = std::map<std::string_view, std::map<std::string, std::vector<double>>>;  // by keyspace and field

// Each round has another order, because a keyspace leaves flushes and compactions to the one behind it.
std::vector<BenchKeyspace> shuffle_keyspaces_for_round(std::vector<BenchKeyspace> keyspaces, unsigned round) {
  SeededRandom random(round);
  for (size_t i = keyspaces.size(); i > 1; --i) std::swap(keyspaces[i - 1], keyspaces[random.below(i)]);
  return keyspaces;
}

std::vector<double> ratios_by_round(const std::vector<double>& own, const std::vector<double>& baseline) {
  std::vector<double> ratios(own.size());
  std::ranges::transform(own, baseline, ratios.begin(), std::divides());
  return ratios;
}

// The ratio is the quotient of the two median rates, so a reader can check it against the table. The lowest and the
// highest ratio of a single round show how much of it may be noise.
void compare_rate_with_raft(const std::vector<double>& rates, const std::vector<double>& raft, KeyspaceScores& scores) {
  const auto [lowest, highest] = std::ranges::minmax(ratios_by_round(rates, raft));
  scores["to_raft"] = quantile_of(rates, 0.5) / quantile_of(raft, 0.5);
  scores["to_raft_lowest"] = lowest;
  scores["to_raft_highest"] = highest;
}

Result<SetFigures> measure_peak_throughput(BenchCluster& cluster, std::string_view keyspace, Duration time,
                                           uint64_t seed) {
  SetLoadGenerator load(cluster, keyspace, seed);
  CAIRN_TRY_VOID(load.connect());
  load.start(time);
  return load.await_replies_and_summarize();
}

Result<KeyspaceScores> measure_keyspace_speed_once(BenchCluster& cluster, const BenchKeyspace& keyspace, Duration time,
                                                   uint64_t seed) {
  CAIRN_TRY(const std::string before, cluster.fetch_metrics_of_all_nodes());
  CAIRN_TRY(const SetFigures figures, measure_peak_throughput(cluster, keyspace.name, time, seed));
  CAIRN_TRY(const std::string after, cluster.fetch_metrics_of_all_nodes());
  const auto per_set = [&](std::string_view metric) {
    return (metric_total(after, metric) - metric_total(before, metric)) / figures.sets;
  };
  const double commits = keyspace.commits_first ? per_set("cairn_log_writes_acked_total") : 0;
  return KeyspaceScores{
      {"sets_per_s", figures.per_second},
      {"p50_ms", figures.p50_ms},
      {"p99_ms", figures.p99_ms},
      {"errors", figures.errors},
      {"messages", per_set("cairn_peer_frames_total")},
      {"round_trips", per_set("cairn_resp_forwarded_total") + per_set("cairn_convergent_rounds_total") + commits},
      {"syncs", per_set("cairn_log_syncs_total")}};
}

Result<double> measure_p99_with_neighbour(BenchCluster& cluster, std::string_view keyspace, Duration time, double rate,
                                          uint64_t seed) {
  SetLoadGenerator watched(cluster, "default", seed), neighbour(cluster, keyspace, seed + 1);
  CAIRN_TRY_VOID(watched.connect());
  CAIRN_TRY_VOID(neighbour.connect());
  neighbour.start(time, rate);
  watched.start(time, rate);
  CAIRN_TRY(const SetFigures figures, watched.await_replies_and_summarize());
  CAIRN_TRY_VOID(neighbour.await_replies_and_summarize());
  return figures.p99_ms;
}

}  // namespace

Result<void> measure_speed(const BenchPlan& plan, BenchScores& scores) {
  BenchCluster cluster;
  CAIRN_TRY_VOID(cluster.start({.delay_ms = plan.delay_ms, .keyspaces = plan.keyspaces}));
  RoundScores rounds;
  for (unsigned round = 0; round < plan.rounds; ++round) {
    for (const BenchKeyspace& keyspace : shuffle_keyspaces_for_round(plan.keyspaces, round)) {
      CAIRN_TRY(const KeyspaceScores measured, measure_keyspace_speed_once(cluster, keyspace, plan.round, round));
      for (const auto& [field, value] : measured) rounds[keyspace.name][field].push_back(value);
    }
  }
  const auto baseline = rounds.find(kBenchBaseline.name);
  for (const auto& [name, fields] : rounds) {
    KeyspaceScores& own = scores[name];
    for (const auto& [field, values] : fields) {
      if (field != "errors") own[field] = quantile_of(values, 0.5);
    }
    for (const double errors : fields.at("errors")) {
      if (errors > 0) own["errors"] += errors;
    }
    if (baseline != rounds.end()) compare_rate_with_raft(fields.at("sets_per_s"), baseline->second["sets_per_s"], own);
  }
  return {};
}

Result<void> measure_noisy_neighbour_impact(const BenchPlan& plan, BenchScores& scores) {
  std::vector<BenchKeyspace> keyspaces = plan.keyspaces;
  if (std::ranges::count(keyspaces, kBenchBaseline.name, &BenchKeyspace::name) == 0)
    keyspaces.push_back(kBenchBaseline);
  BenchCluster cluster;
  CAIRN_TRY_VOID(cluster.start({.delay_ms = plan.delay_ms, .keyspaces = keyspaces}));
  CAIRN_TRY(const SetFigures highest, measure_peak_throughput(cluster, kBenchBaseline.name, plan.round, 0));
  std::map<std::string_view, std::vector<double>> p99s;
  for (unsigned round = 0; round < plan.rounds; ++round) {
    for (const BenchKeyspace& keyspace : shuffle_keyspaces_for_round(keyspaces, round)) {
      CAIRN_TRY(const double p99,
                measure_p99_with_neighbour(cluster, keyspace.name, plan.round, highest.per_second / 10, round));
      p99s[keyspace.name].push_back(p99);
    }
  }
  for (const BenchKeyspace& keyspace : plan.keyspaces)
    scores[keyspace.name]["raft_p99_beside"] =
        quantile_of(ratios_by_round(p99s[keyspace.name], p99s[kBenchBaseline.name]), 0.5);
  return {};
}

}  // namespace cairn::server
