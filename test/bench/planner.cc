// cairn-planner-bench: the planner with 100,000 ranges. Prints two tables of CSV. The first shows how well each policy
// balances a model cluster that a node joins. The second has the cost of one step of the planner that nodes run.
#include <chrono>
#include <iostream>

#include "test/bench/planner_steps.h"
#include "test/support/model_cluster.h"

namespace {
using cairn::sharding::Rebalancing;

void measure(Rebalancing policy, uint32_t nodes) {
  // The ring has at most one range for each slot.
  const uint32_t ranges = policy == Rebalancing::kProportional ? 16'000 : 100'000;
  cairn::test::ModelCluster cluster(policy, nodes, ranges);
  cluster.options.moves_per_node = cluster.options.leaders_max = ranges;
  cluster.options.reshapes_max = 0;
  const bool settled = cluster.settle(100);
  cluster.moves = cluster.moved_bytes = 0;
  cluster.add_node();
  const auto began = std::chrono::steady_clock::now();
  const auto orders = cairn::sharding::plan(cluster.facts, cluster.options);
  const std::chrono::duration<double, std::milli> took = std::chrono::steady_clock::now() - began;
  cluster.carry_out(orders);
  const bool ended = cluster.settle(100) && settled;
  std::cout << to_string(policy) << ',' << nodes << ',' << ranges << ',' << cluster.most_over_mean() << ','
            << cluster.moved_share() * (nodes + 1) << ',' << took.count() << ',' << (ended ? "yes" : "no") << '\n';
}
}  // namespace

int main() {
  std::cout.precision(4);
  std::cout << "policy,nodes,ranges,most_over_mean,moved_over_fair_share,plan_ms,settles\n";
  for (const Rebalancing policy : {Rebalancing::kFixed, Rebalancing::kDynamic, Rebalancing::kProportional}) {
    for (const uint32_t nodes : {3u, 10u, 100u, 1000u}) measure(policy, nodes);
  }
  std::cout << '\n' << cairn::bench::kPlannerStepsHeader << '\n';
  for (const uint32_t nodes : {9u, 99u, 999u}) cairn::bench::measure_planner_steps(nodes);
}
