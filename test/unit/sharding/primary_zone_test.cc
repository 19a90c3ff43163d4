// The planner keeps the quotas of a primary and a standby zone, and then rests.
#include <catch2/catch.hpp>

#include "test/support/model_cluster.h"

using namespace cairn;
using namespace cairn::sharding;

namespace {

// The odd nodes are in east, and the even ones in west.
struct TwoZoneCluster : test::ModelCluster {
  explicit TwoZoneCluster(uint32_t nodes, Rebalancing policy = Rebalancing::kFixed)
      : ModelCluster(policy, nodes, 96, 64) {
    for (NodeCondition& node : facts.nodes) node.zone = node.id.value % 2 == 1 ? "east" : "west";
    set_quotas({"east", "west", 2, 1});
    REQUIRE(settles_with_in_east(2));
  }
  void set_quotas(const ZoneQuotas& quotas) {
    options.copies = quotas.in_primary + quotas.in_standby;
    for (RangeCondition& range : facts.ranges) {
      range.quotas = quotas;
      range.leader_zones = {quotas.primary};
    }
  }
  bool settles_with_in_east(ptrdiff_t replicas) {
    return settle() && std::ranges::all_of(facts.ranges, [&](const RangeCondition& range) {
             return range.replicas.size() == options.copies &&
                    std::ranges::count_if(range.replicas, [](NodeId id) { return id.value % 2 == 1; }) == replicas;
           });
  }
  void set_role(std::initializer_list<size_t> ids, NodeCondition::Role role) {
    for (const size_t id : ids) {
      facts.nodes.at(id - 1).role = role;
      facts.nodes.at(id - 1).takes_replicas = role != NodeCondition::Role::kDead;
    }
  }
};

}  // namespace

TEST_CASE("each zone gets its quota, and is balanced in itself", "[zones]") {
  TwoZoneCluster c(8, GENERATE(Rebalancing::kDynamic, Rebalancing::kFixed, Rebalancing::kProportional));
  const auto [east, west] = GENERATE(table<uint32_t, uint32_t>({{2, 1}, {2, 2}, {3, 2}, {4, 1}, {1, 1}}));
  c.set_quotas({"east", "west", east, west});
  REQUIRE(c.settles_with_in_east(east));
  c.add_node("east");
  c.add_node("west");
  REQUIRE(c.settles_with_in_east(east));
  const std::vector<uint64_t> weights = c.weights();
  for (size_t i = 2; i < weights.size(); ++i) CHECK(weights[i] == Approx(weights[i % 2]).epsilon(0.15));
}

TEST_CASE("a switchover moves the leaders first, and then one replica of each range", "[zones]") {
  TwoZoneCluster c(6);
  c.options.balance = false;
  c.set_quotas({"west", "east", 2, 1});
  for (RangeCondition& range : c.facts.ranges) {
    range.leader = range.preferred;
    range.pinned = true;
  }
  c.moves = 0;
  CHECK(c.settles_with_in_east(2));
  for (RangeCondition& range : c.facts.ranges) range.leader = range.preferred;
  CHECK(c.settles_with_in_east(1));
  CHECK(c.moves == c.facts.ranges.size());
}

TEST_CASE("the replicas of a dead standby are rebuilt in the primary, and return", "[zones]") {
  TwoZoneCluster c(6);
  c.set_role({2, 4, 6}, NodeCondition::Role::kDead);
  CHECK(c.settles_with_in_east(3));
  c.set_role({2, 4, 6}, NodeCondition::Role::kUp);
  CHECK(c.settles_with_in_east(2));
}

TEST_CASE("a leaving node keeps the last standby replica until its zone can take it", "[zones]") {
  TwoZoneCluster c(6);
  c.set_role({4, 6}, NodeCondition::Role::kDrained);
  c.set_role({2}, NodeCondition::Role::kLeaving);
  CHECK(c.settles_with_in_east(2));
  c.set_role({4}, NodeCondition::Role::kUp);
  CHECK(c.settles_with_in_east(2));
  CHECK(c.weights()[1] == 0);
}
