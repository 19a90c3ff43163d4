// The leaders of a keyspace whose commands span ranges come together on one node, and the planner then rests.
#include "sharding/leader_gathering.h"

#include <catch2/catch.hpp>
#include <set>

#include "test/support/model_cluster.h"

using namespace cairn;
using namespace cairn::sharding;

namespace {

struct GatheringCluster : test::ModelCluster {
  explicit GatheringCluster(uint32_t nodes, uint32_t ranges = 16, Rebalancing policy = Rebalancing::kDynamic)
      : ModelCluster(policy, nodes, ranges, 64) {
    options.ranges_per_node = (ranges + nodes - 1) / nodes;
    for (RangeCondition& range : facts.ranges) range.load = 100;
    facts.traffic = {.crosses = true, .split_is_costly = true};
    REQUIRE(settle());
    moves = 0;
  }
  NodeCondition& node(NodeId id) { return facts.nodes.at(id.value - 1); }

  // Plans as the server does, which chooses the node anew before each plan. Returns that node.
  NodeId gather() {
    for (int plans = 0; plans < 100; ++plans) {
      facts.gathering_node = choose_gathering_node(facts, other_keyspaces);
      const std::vector<Order> orders = plan(facts, options);
      if (orders.empty()) return facts.gathering_node;
      carry_out(orders);
    }
    FAIL("the planner does not settle");
    return {};
  }
  std::set<NodeId> leaders() const {
    std::set<NodeId> nodes;
    for (const RangeCondition& range : facts.ranges) nodes.insert(range.preferred);
    return nodes;
  }
  void expect_leaders_on(NodeId id) const { CHECK(leaders() == std::set{id}); }

  std::map<NodeId, size_t> other_keyspaces;
};

}  // namespace

TEST_CASE("leaders gather in one plan, and spread again afterwards", "[gathering]") {
  GatheringCluster c(3, 16, GENERATE(Rebalancing::kDynamic, Rebalancing::kFixed, Rebalancing::kProportional));
  REQUIRE(c.leaders().size() == 3);
  c.facts.gathering_node = {2};
  const std::vector<Order> orders = plan(c.facts, c.options);
  CHECK(orders.at(0).reason == "many commands of its keyspace span ranges, so node 2 leads them together");
  c.carry_out(orders);
  c.expect_leaders_on({2});
  CHECK(c.gather() == NodeId{2});

  SECTION("the commands no longer span ranges") { c.facts.gathering_node = {}; }
  SECTION("the event loop is saturated") {
    c.node({2}).loop_is_full = true;
    CHECK(c.gather() == NodeId{2});
  }
  REQUIRE(c.settle());
  CHECK(c.leaders().size() == 3);
  CHECK(c.moves == 0);
}

TEST_CASE("no leaders gather while balancing is off", "[gathering]") {
  GatheringCluster c(3);
  c.options.balance = false;
  c.facts.gathering_node = {2};
  CHECK(plan(c.facts, c.options).empty());
}

TEST_CASE("the halves of a split keep one leader", "[gathering]") {
  GatheringCluster c(GENERATE(3U, 5U), 1);
  const NodeId leader = c.facts.ranges.front().preferred;
  c.facts.ranges.front().bytes = 20 * c.options.split_bytes;
  c.carry_out(plan(c.facts, c.options));
  REQUIRE(c.facts.ranges.size() == 2);
  CHECK(c.gather() == leader);
  CHECK(c.facts.ranges.size() == 4);
  c.expect_leaders_on(leader);
}

TEST_CASE("gathered leaders leave a failed node together, and do not return", "[gathering]") {
  GatheringCluster c(3);
  const NodeId first = c.gather();
  const bool pinned = GENERATE(false, true);
  c.node(first).may_lead = c.node(first).takes_replicas = false;
  for (RangeCondition& range : c.facts.ranges) {
    range.healthy = false;
    range.pinned = pinned;
  }
  const NodeId second = c.gather();
  CHECK(second != first);
  c.expect_leaders_on(second);
  c.node(first).may_lead = c.node(first).takes_replicas = true;
  for (RangeCondition& range : c.facts.ranges) range.healthy = true;
  CHECK(c.gather() == second);

  for (NodeCondition& node : c.facts.nodes) node.may_lead = false;
  CHECK(c.gather() == second);
  c.expect_leaders_on(second);
}

TEST_CASE("keyspaces gather on different nodes", "[gathering]") {
  GatheringCluster c(3);
  c.other_keyspaces = {{{1}, 1}, {{2}, 1}};
  CHECK(c.gather() == NodeId{3});
  c.other_keyspaces[{3}] = 1;
  CHECK(c.gather() == NodeId{3});
  c.other_keyspaces.erase({1});
  CHECK(c.gather() == NodeId{1});
}

TEST_CASE("leaders gather on the node with most of their clients, and fluctuating loads do not move them",
          "[gathering]") {
  GatheringCluster c(3, 2);
  RangeCondition &a = c.facts.ranges[0], &b = c.facts.ranges[1];
  a.clients_node = {3};
  a.load = 200;
  b.clients_node = {2};
  CHECK(c.gather() == NodeId{3});
  c.expect_leaders_on({3});
  c.facts.ranges[1].load = 1000;
  CHECK(c.gather() == NodeId{3});
  c.facts.ranges[0].clients_node = {};
  CHECK(c.gather() == NodeId{2});
}

TEST_CASE("leaders gather in the best zone that can lead", "[gathering]") {
  GatheringCluster c(6);
  for (NodeCondition& node : c.facts.nodes) node.zone = std::array{"north", "east", "west"}.at(node.id.value % 3);
  REQUIRE(c.settle());
  c.facts.traffic->keeps_crossing = true;
  for (RangeCondition& range : c.facts.ranges) range.clients_zone = "north";
  CHECK(c.node(c.gather()).zone == "north");
  for (RangeCondition& range : c.facts.ranges) range.leader_zones = {"west", "east"};
  CHECK(c.node(c.gather()).zone == "west");
  c.expect_leaders_on(c.facts.gathering_node);
  c.node({2}).may_lead = c.node({5}).may_lead = false;
  CHECK(c.node(c.gather()).zone == "east");
  for (const NodeId leader : c.leaders()) CHECK(c.node(leader).zone == "east");
}

TEST_CASE("in five nodes, replicas move to the gathering node only for a lasting load and if it has room",
          "[gathering]") {
  GatheringCluster c(5, 20, GENERATE(Rebalancing::kDynamic, Rebalancing::kFixed, Rebalancing::kProportional));
  const NodeId first = c.gather();
  CHECK(c.moves == 0);
  CHECK(c.leaders().size() <= 3);
  for (const RangeCondition& range : c.facts.ranges)
    CHECK((range.preferred == first) == std::ranges::binary_search(range.replicas, first));

  c.facts.traffic->keeps_crossing = true;
  c.node(first).disk_bytes = 100 * c.options.split_bytes;
  c.node(first).room_bytes = 19 * c.options.split_bytes;
  CHECK(c.gather() == first);
  CHECK(c.moves == 0);
  c.node(first).room_bytes = 80 * c.options.split_bytes;
  CHECK(c.gather() == first);
  c.expect_leaders_on(first);

  c.facts.gathering_node = {};
  REQUIRE(c.settle());
  CHECK(c.leaders().size() == 5);
  CHECK(c.most_over_mean() <= 1.15);
}

TEST_CASE("in a large cluster the gathering node gets at most twice its share of the data", "[gathering]") {
  GatheringCluster c(12, 120);
  c.facts.traffic->keeps_crossing = true;
  (void)c.gather();
  CHECK(c.most_over_mean() <= 2.1);
}
