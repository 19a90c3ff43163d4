// A cluster that carries out every order of the planner at once.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "base/random.h"
#include "sharding/planner.h"

namespace cairn::test {

struct ModelCluster {
  sharding::ClusterFacts facts;
  sharding::PlannerOptions options;
  uint64_t moved_bytes = 0, moves = 0;
  uint64_t last_id = 0;

  // Each range has a quarter to three quarters of what splits it, and `width` slots.
  ModelCluster(sharding::Rebalancing policy, uint32_t nodes, uint32_t ranges, uint32_t width = 1) {
    options.policy = policy;
    options.ranges_min = ranges;
    options.ranges_per_node = ranges / nodes;
    for (uint32_t i = 0; i < nodes; ++i) add_node();
    SeededRandom random(nodes);
    for (uint32_t i = 0; i < ranges; ++i) {
      sharding::RangeCondition range{.id = {++last_id}, .first_slot = i * width, .last_slot = (i + 1) * width - 1};
      for (uint32_t copy = 0; copy < std::min(nodes, options.copies); ++copy)
        range.replicas.push_back({1 + (i + copy) % nodes});
      range.preferred = range.replicas.front();
      std::ranges::sort(range.replicas);
      range.bytes = random.between(options.split_bytes / 4, 3 * options.split_bytes / 4);
      facts.ranges.push_back(range);
    }
  }

  void add_node(std::string zone = {}) {
    facts.nodes.push_back({.id = {facts.nodes.size() + 1}, .zone = std::move(zone)});
  }

  // False: the planner finds no end.
  bool settle(int plans_max = 10'000) {
    for (int plans = 0; plans < plans_max; ++plans) {
      const std::vector<sharding::Order> orders = sharding::plan(facts, options);
      if (orders.empty()) return true;
      carry_out(orders);
    }
    return false;
  }

  void carry_out(const std::vector<sharding::Order>& orders) {
    std::map<RangeId, const sharding::Order*> by_range;
    for (const sharding::Order& order : orders) by_range[order.range] = &order;
    std::vector<sharding::RangeCondition> next;
    for (sharding::RangeCondition& range : facts.ranges) {
      const auto found = by_range.find(range.id);
      next.push_back(std::move(range));
      if (found != by_range.end()) carry_out(*found->second, next);
    }
    facts.ranges = std::move(next);
  }

  // By node, from node 1 on: bytes with the policy dynamic, else replicas.
  std::vector<uint64_t> weights() const {
    std::vector<uint64_t> sums(facts.nodes.size());
    for (const sharding::RangeCondition& range : facts.ranges) {
      for (const NodeId node : range.replicas)
        sums[node.value - 1] += options.policy == sharding::Rebalancing::kDynamic ? range.bytes : 1;
    }
    return sums;
  }
  double most_over_mean() const {
    const std::vector<uint64_t> sums = weights();
    uint64_t all = 0;
    for (const uint64_t sum : sums) all += sum;
    return static_cast<double>(std::ranges::max(sums) * sums.size()) / static_cast<double>(all);
  }
  // Of all copies, by the same measure.
  double moved_share() const {
    uint64_t all = 0;
    for (const uint64_t sum : weights()) all += sum;
    return static_cast<double>(options.policy == sharding::Rebalancing::kDynamic ? moved_bytes : moves) /
           static_cast<double>(all);
  }

 private:
  // To the last one of `ranges`.
  void carry_out(const sharding::Order& order, std::vector<sharding::RangeCondition>& ranges) {
    sharding::RangeCondition range = ranges.back();
    switch (order.kind) {
      case sharding::Order::Kind::kLead: range.preferred = order.nodes.front(); break;
      case sharding::Order::Kind::kMove:
        for (const NodeId node : order.nodes) {
          if (std::ranges::binary_search(range.replicas, node)) continue;
          ++moves;
          moved_bytes += range.bytes;
          if (!std::ranges::binary_search(order.nodes, range.preferred)) range.preferred = node;
        }
        range.replicas = order.nodes;
        break;
      case sharding::Order::Kind::kSplit:
        range.bytes /= 2;
        range.load /= 2;
        range.hot_split = 0;
        range.was_split = true;
        ranges.back() = range;
        ranges.back().last_slot = order.slot - 1;
        range.id = {++last_id};
        range.first_slot = order.slot;
        ranges.emplace_back();
        break;
      case sharding::Order::Kind::kMerge:
        ranges.pop_back();
        ranges.back().last_slot = range.last_slot;
        ranges.back().bytes += range.bytes;
        ranges.back().load += range.load;
        ranges.back().was_split = false;
        return;
    }
    ranges.back() = std::move(range);
  }
};

}  // namespace cairn::test
