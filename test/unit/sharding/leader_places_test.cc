// Leaders go to the zones that their keyspace names and to their clients, and the planner then rests.
#include <catch2/catch.hpp>
#include <set>

#include "test/support/model_cluster.h"

using namespace cairn;
using namespace cairn::sharding;

namespace {

// Node n is in the zone east, west or north as n is 1, 2 or 3 modulo 3.
struct RegionalCluster : test::ModelCluster {
  explicit RegionalCluster(uint32_t nodes, uint32_t ranges = 12, Rebalancing policy = Rebalancing::kDynamic)
      : ModelCluster(policy, nodes, ranges, 64) {
    for (NodeCondition& node : facts.nodes) node.zone = std::array{"north", "east", "west"}.at(node.id.value % 3);
    for (RangeCondition& range : facts.ranges) range.load = 100;
    facts.traffic.emplace();
    REQUIRE(settle());
  }
  NodeCondition& node(uint64_t id) { return facts.nodes.at(id - 1); }
  void put_clients_at(uint64_t id, const std::string& zone) {
    for (RangeCondition& range : facts.ranges) {
      range.clients_node = {id};
      range.clients_zone = zone;
    }
  }
  void name_zones(const std::vector<std::string>& zones) {
    for (RangeCondition& range : facts.ranges) range.leader_zones = zones;
  }
  std::set<uint64_t> settled_leaders() {
    REQUIRE(settle());
    std::set<uint64_t> leaders;
    for (const RangeCondition& range : facts.ranges) leaders.insert(range.preferred.value);
    return leaders;
  }
  bool has_copies_apart() {
    return std::ranges::all_of(facts.ranges, [&](const RangeCondition& range) {
      std::set<std::string> zones;
      for (const NodeId id : range.replicas) zones.insert(node(id.value).zone);
      return zones.size() == range.replicas.size();
    });
  }
  std::string first_reason() const { return plan(facts, options).at(0).reason; }
};
using NodeNumbers = std::set<uint64_t>;

}  // namespace

TEST_CASE("leaders follow their clients to a node, which also takes over its zone's replicas", "[leaders]") {
  RegionalCluster c(GENERATE(3U, 6U), 12,
                    GENERATE(Rebalancing::kDynamic, Rebalancing::kFixed, Rebalancing::kProportional));
  c.put_clients_at(2, "west");
  CHECK(c.first_reason() == "most of its commands come through node 2");
  CHECK(c.settled_leaders() == NodeNumbers{2});
  CHECK(c.has_copies_apart());
  c.put_clients_at(0, "");
  CHECK(c.settled_leaders().size() > 2);
}

TEST_CASE("leaders spread over the zone of their clients", "[leaders]") {
  RegionalCluster c(6);
  c.put_clients_at(0, "east");
  CHECK(c.first_reason() == "most of its commands come from zone east");
  CHECK(c.settled_leaders() == NodeNumbers{1, 4});
}

TEST_CASE("a node that may not lead attracts no leader, and keeps those that it has", "[leaders]") {
  RegionalCluster c(3);
  c.put_clients_at(2, "west");
  c.node(2).may_lead = false;
  CHECK(plan(c.facts, c.options).empty());
  c.node(2).may_lead = true;
  CHECK(c.settled_leaders() == NodeNumbers{2});
  c.node(2).may_lead = false;
  CHECK(plan(c.facts, c.options).empty());
  c.node(2).role = NodeCondition::Role::kLeaving;
  CHECK(c.settled_leaders() == NodeNumbers{1, 3});
}

TEST_CASE("clients move no leader of a pinned range or without balancing, but leader zones do", "[leaders]") {
  RegionalCluster c(6);
  c.put_clients_at(2, "west");
  SECTION("pinned") {
    for (RangeCondition& range : c.facts.ranges) range.pinned = true;
  }
  SECTION("no balance") { c.options.balance = false; }
  CHECK(plan(c.facts, c.options).empty());
  c.name_zones({"north"});
  CHECK(c.settled_leaders() == NodeNumbers{3, 6});
}

TEST_CASE("clients attract at most twice a node's share of a large keyspace", "[leaders]") {
  RegionalCluster c(30, 300);
  c.put_clients_at(2, "west");
  for (const uint64_t leader : c.settled_leaders()) CHECK(c.node(leader).zone == "west");
  CHECK(c.most_over_mean() == Approx(2).margin(0.1));

  // The ranges of that node grow, as they would if its clients wrote only to them.
  for (RangeCondition& range : c.facts.ranges) range.bytes /= range.preferred == NodeId{2} ? 1 : 8;
  REQUIRE(c.settle());
  CHECK(c.most_over_mean() < 4);
}

TEST_CASE("ranges beside their clients split for load and move away only when the range loop is saturated",
          "[leaders]") {
  RegionalCluster c(3, 1);
  c.put_clients_at(1, "east");
  RangeCondition& range = c.facts.ranges.front();
  range.load = 2 * c.options.split_load;
  range.hot_split = 32;
  CHECK(plan(c.facts, c.options).empty());
  c.node(1).loop_is_full = true;
  c.carry_out(plan(c.facts, c.options));
  CHECK(c.facts.ranges.size() == 2);
  CHECK(c.first_reason() == "the loop of node 1 is full");
  CHECK(c.settled_leaders() == NodeNumbers{2, 3});
}

TEST_CASE("small adjacent ranges do not merge while their clients are on different nodes", "[leaders]") {
  RegionalCluster c(3, 2);
  c.options.ranges_min = 1;
  c.facts.traffic->steady_writes = GENERATE(false, true);
  for (RangeCondition& range : c.facts.ranges) {
    range.bytes = 1;
    range.clients_node = {range.id.value + 1};
  }
  CHECK(c.settled_leaders() == NodeNumbers{2, 3});
  c.put_clients_at(3, "north");
  CHECK(c.settled_leaders() == NodeNumbers{3});
  CHECK(c.facts.ranges.size() == 1);
}

TEST_CASE("leaders take the named zones in their order, and come back", "[leaders]") {
  RegionalCluster c(6);
  c.name_zones({"east", "west"});
  c.put_clients_at(3, "north");
  CHECK(c.settled_leaders() == NodeNumbers{1, 4});
  c.node(1).may_lead = c.node(4).may_lead = false;
  for (RangeCondition& range : c.facts.ranges) range.healthy = false;
  CHECK(c.first_reason() == "its keyspace wants leaders in zone west, and no node of zone east can lead it");
  CHECK(c.settled_leaders() == NodeNumbers{2, 5});
  c.node(1).may_lead = c.node(4).may_lead = true;
  for (RangeCondition& range : c.facts.ranges) range.healthy = true;
  CHECK(c.settled_leaders() == NodeNumbers{1, 4});
  c.put_clients_at(4, "east");
  CHECK(c.settled_leaders() == NodeNumbers{4});
}

TEST_CASE("every named zone gets a copy before it is needed", "[leaders]") {
  RegionalCluster c(6);
  for (NodeCondition& node : c.facts.nodes) node.zone = std::to_string(node.id.value);
  c.name_zones({"5", "nowhere", "2"});
  CHECK(c.settled_leaders() == NodeNumbers{5});
  for (const RangeCondition& range : c.facts.ranges) CHECK(std::ranges::count(range.replicas, NodeId{2}) == 1);
}

TEST_CASE("with random clients and leader zones, the planner settles and keeps replicas in different zones",
          "[leaders]") {
  for (uint64_t seed = 1; seed <= 300; ++seed) {
    CAPTURE(seed);
    SeededRandom random(seed);
    const auto nodes = static_cast<uint32_t>(random.between(3, 12));
    RegionalCluster c(nodes, 24, static_cast<Rebalancing>(seed % 3));
    const auto draw_zone = [&] { return c.node(random.between(1, nodes)).zone; };
    if (random.chance(0.3)) c.name_zones({draw_zone(), "north"});
    for (NodeCondition& node : c.facts.nodes) {
      node.may_lead = random.chance(0.9);
      node.loop_is_full = random.chance(0.1);
      node.machine = node.zone + std::to_string(random.below(2));
    }
    for (RangeCondition& range : c.facts.ranges) {
      range.load = random.below(2 * c.options.split_load);
      if (random.chance(0.6)) range.clients_node = {random.between(1, 1 + seed % nodes)};
      if (random.chance(0.6)) range.clients_zone = draw_zone();
    }
    REQUIRE(c.settle(200));
    CHECK(c.has_copies_apart());
  }
}
