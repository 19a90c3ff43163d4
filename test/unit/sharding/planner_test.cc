#include <catch2/catch.hpp>
#include <set>

#include "sharding/hash_ring.h"
#include "sharding/placement.h"
#include "test/support/model_cluster.h"

using namespace cairn;
using namespace cairn::sharding;
using cairn::test::ModelCluster;

TEST_CASE("a node that joins gets its share, and nothing else moves") {
  const Rebalancing policy = GENERATE(Rebalancing::kFixed, Rebalancing::kDynamic, Rebalancing::kProportional);
  const uint32_t nodes = GENERATE(3u, 7u);
  ModelCluster c(policy, nodes, 400);
  if (policy == Rebalancing::kProportional) c.options.reshapes_max = 0;
  REQUIRE(c.settle());
  c.moves = c.moved_bytes = 0;
  c.add_node();
  REQUIRE(c.settle());
  CHECK(c.most_over_mean() <= 1.1);
  CHECK(c.moved_share() * (nodes + 1) == Approx(1).margin(0.06));
  std::vector<size_t> led(nodes + 1);
  for (const RangeCondition& range : c.facts.ranges) ++led[range.preferred.value - 1];
  CHECK(std::ranges::max(led) - std::ranges::min(led) <= 2);
}

TEST_CASE("in a proportional keyspace, a joining node gets only the ranges that the ring assigns to it") {
  ModelCluster c(Rebalancing::kProportional, 7, 400);
  c.options.reshapes_max = 0;
  REQUIRE(c.settle());
  c.add_node();
  std::vector<RingNode> members;
  for (const NodeCondition& node : c.facts.nodes) members.push_back({node.id});
  size_t moves = 0;
  for (const Order& order : plan(c.facts, c.options)) {
    if (order.kind != Order::Kind::kMove) continue;
    const auto owners = HashRing(members).owners(ring_place(c.facts.ranges[order.range.value - 1].first_slot), 3);
    CHECK(std::ranges::count(owners, NodeId{8}) == 1);
    ++moves;
  }
  CHECK(moves == c.options.moves_per_node);
}

TEST_CASE("a plan's reasons give replicas, bytes and commands instead of internal weights") {
  ModelCluster c(Rebalancing::kDynamic, 3, 30);
  c.options.reshapes_max = 0;
  for (RangeCondition& range : c.facts.ranges) {
    range.bytes = 1000;
    range.load = 2;
    range.preferred = NodeId{1};
  }
  const auto first_reason = [&](Order::Kind kind) {
    const std::vector<Order> orders = plan(c.facts, c.options);
    const auto found = std::ranges::find(orders, kind, &Order::kind);
    return found != orders.end() ? found->reason : "";
  };
  CHECK(first_reason(Order::Kind::kLead)
            .starts_with("node 1 has that role in 30 ranges of its keyspace with 60 commands a second, node "));
  c.add_node();
  CHECK(first_reason(Order::Kind::kMove)
            .ends_with("has 30 replicas of its keyspace with 30000 bytes, "
                       "node 4 has 0 replicas of its keyspace with 0 bytes"));
}

TEST_CASE("a plan gives a node only a few moves at once, those under way included") {
  ModelCluster c(Rebalancing::kFixed, 3, 30);
  c.add_node();
  const std::vector<Order> orders = plan(c.facts, c.options);
  REQUIRE(std::ranges::count(orders, Order::Kind::kMove, &Order::kind) == 2);
  for (const Order& order : orders) {
    if (order.kind != Order::Kind::kMove) continue;
    CHECK(order.reason.contains("node 4 only"));
    RangeCondition& range = c.facts.ranges[order.range.value - 1];
    range.moving_to = order.nodes;
    range.busy = true;
  }
  CHECK(std::ranges::count(plan(c.facts, c.options), Order::Kind::kMove, &Order::kind) == 0);
  c.facts.nodes[3].given_up = true;
  CHECK(plan(c.facts, c.options).front().nodes == std::vector<NodeId>{{1}, {2}, {3}});
}

TEST_CASE("replicas of dead and leaving nodes are replaced, also without balancing") {
  ModelCluster c(Rebalancing::kFixed, 5, 20);
  c.options.balance = false;
  c.facts.nodes[0].role = NodeCondition::Role::kDead;
  c.facts.nodes[1].role = NodeCondition::Role::kLeaving;
  for (RangeCondition& range : c.facts.ranges) range.healthy = false;
  REQUIRE(c.settle());
  CHECK(c.weights() == std::vector<uint64_t>{0, 0, 20, 20, 20});
  CHECK(std::ranges::all_of(c.facts.ranges, [](const RangeCondition& range) { return range.preferred.value > 2; }));
}

TEST_CASE("a range keeps its replica on a dead node while no other node can take it") {
  ModelCluster c(Rebalancing::kFixed, 3, 4);
  c.facts.nodes[0].role = NodeCondition::Role::kDead;
  REQUIRE(c.settle());
  CHECK(c.weights() == std::vector<uint64_t>{4, 4, 4});
}

TEST_CASE("the number of replicas follows the number of nodes and the keyspace's factor") {
  ModelCluster c(Rebalancing::kFixed, 1, 6);
  c.add_node();
  c.add_node();
  REQUIRE(c.settle());
  CHECK(c.weights() == std::vector<uint64_t>{6, 6, 6});
  c.options.copies = 1;
  REQUIRE(c.settle());
  CHECK(c.weights() == std::vector<uint64_t>{2, 2, 2});
}

TEST_CASE("the replicas of a range end up in different zones") {
  ModelCluster c(GENERATE(Rebalancing::kFixed, Rebalancing::kProportional), 6, 60);
  for (size_t i = 0; i < 6; ++i) c.facts.nodes[i].zone = std::string(1, static_cast<char>('a' + i / 2));
  REQUIRE(c.settle());
  for (const RangeCondition& range : c.facts.ranges) {
    std::set<std::string> zones;
    for (const NodeId node : range.replicas) zones.insert(c.facts.nodes[node.value - 1].zone);
    CHECK(zones.size() == 3);
  }
  CHECK(c.most_over_mean() <= 1.1);
}

TEST_CASE("the replicas of a range end up on different machines, and zones count first", "[machines]") {
  ModelCluster c(GENERATE(Rebalancing::kFixed, Rebalancing::kDynamic, Rebalancing::kProportional), 9, 90);
  c.options.reshapes_max = 0;
  std::string machines = "aaabbbccc", zones;
  size_t wanted_machines = 3, wanted_zones = 1;
  SECTION("no node names a zone") {}
  SECTION("all nodes are in one zone") { zones = "xxxxxxxxx"; }
  SECTION("one of two zones has a single machine") {
    zones = "xxxyyyyyy";
    wanted_zones = 2;
  }
  SECTION("three machines would be possible within one zone") {
    machines = "aabbccddd";
    zones = "xxxxxxyyy";
    wanted_zones = 2;
  }
  SECTION("there are two machines") {
    machines = "aaaaabbbb";
    wanted_machines = 2;
  }
  for (size_t i = 0; i < machines.size(); ++i) {
    c.facts.nodes[i].machine = machines.substr(i, 1);
    if (!zones.empty()) c.facts.nodes[i].zone = zones.substr(i, 1);
  }
  REQUIRE(c.settle());
  for (const RangeCondition& range : c.facts.ranges) {
    std::set<std::string> used_machines, used_zones;
    for (const NodeId node : range.replicas) {
      used_machines.insert(c.facts.nodes[node.value - 1].machine);
      used_zones.insert(c.facts.nodes[node.value - 1].zone);
    }
    CHECK(used_machines.size() == wanted_machines);
    CHECK(used_zones.size() == wanted_zones);
  }
  CHECK(c.most_over_mean() <= 1.25);
}

TEST_CASE("the replicas of a dead node are replaced on its own machine", "[machines]") {
  ModelCluster c(Rebalancing::kFixed, 9, 90);
  for (size_t i = 0; i < 9; ++i) c.facts.nodes[i].machine = std::to_string(i / 3);
  REQUIRE(c.settle());
  c.options.balance = false;
  c.facts.nodes[0].role = NodeCondition::Role::kDead;
  REQUIRE(c.settle());
  const std::vector<uint64_t> copies = c.weights();
  CHECK(copies[0] == 0);
  CHECK(copies[1] + copies[2] == 90);
}

TEST_CASE("ranges split by size and load, and merge when they are small") {
  ModelCluster c(Rebalancing::kDynamic, 3, 4, 4096);
  c.facts.ranges[0].bytes = 3 * c.options.split_bytes;
  c.facts.ranges[3].hot_split = 13'000;
  REQUIRE(c.settle());
  REQUIRE(c.facts.ranges.size() == 8);
  CHECK(c.facts.ranges[1].first_slot == 1024);
  CHECK(c.facts.ranges[7].first_slot == 13'000);

  for (RangeCondition& range : c.facts.ranges) {
    range.bytes = 0;
    range.may_merge = false;
  }
  CHECK(std::ranges::count(plan(c.facts, c.options), Order::Kind::kMerge, &Order::kind) == 0);
  for (RangeCondition& range : c.facts.ranges) range.may_merge = true;
  REQUIRE(c.settle());
  CHECK(c.facts.ranges.size() == 4);
  CHECK(c.facts.ranges.back().last_slot == 16'383);
}

TEST_CASE("fixed ranges never split") {
  ModelCluster c(Rebalancing::kFixed, 3, 3, 100);
  c.facts.ranges[0].bytes = 3 * c.options.split_bytes;
  CHECK(plan(c.facts, c.options).empty());
}

TEST_CASE("proportional ranges follow the number of nodes") {
  ModelCluster c(Rebalancing::kProportional, 4, 64, 256);
  c.add_node();
  REQUIRE(c.settle());
  CHECK(c.facts.ranges.size() == 80);
  CHECK(c.most_over_mean() <= 1.1);
  c.facts.nodes[0].role = NodeCondition::Role::kLeaving;
  REQUIRE(c.settle());
  CHECK(c.facts.ranges.size() == 64);
  CHECK(c.weights().front() == 0);
}

TEST_CASE("pinned ranges do not move to a new node") {
  ModelCluster c(Rebalancing::kFixed, 3, 6);
  c.add_node();
  for (RangeCondition& range : c.facts.ranges) range.pinned = true;
  CHECK(plan(c.facts, c.options).empty());
}

TEST_CASE("a move that is taken back does not wait for a dead member") {
  ClusterFacts facts;
  facts.nodes = {{.id = {1}}, {.id = {2}}, {.id = {3}, .role = NodeCondition::Role::kDead}, {.id = {4}}};
  const std::vector<NodeId> members{{1}, {2}, {3}};
  facts.ranges = {{.id = {1}, .replicas = members, .moving_to = members, .preferred = {1}, .busy = true}};
  const std::vector<Order> orders = plan(facts, {});
  REQUIRE(orders.size() == 1);
  CHECK(orders[0].nodes == std::vector<NodeId>{{1}, {2}, {4}});
}

namespace {
// Small ranges that cover all slots, and may merge to one.
ModelCluster small_keyspace(uint32_t nodes, uint32_t ranges, const Traffic& traffic) {
  ModelCluster c(Rebalancing::kDynamic, nodes, ranges, 16384 / ranges);
  c.options.ranges_min = 1;
  c.options.ranges_idle = 16;
  c.facts.traffic = traffic;
  for (RangeCondition& range : c.facts.ranges) range.bytes = 1000;
  return c;
}
constexpr Traffic kMostlyCrossing{.crosses = true, .split_is_costly = true, .mostly_crosses = true};
}  // namespace

TEST_CASE("sixteen ranges whose commands cross merge to one in four rounds, whatever their load and age") {
  ModelCluster c = small_keyspace(3, 16, kMostlyCrossing);
  for (RangeCondition& range : c.facts.ranges) {
    range.may_merge = false;
    range.load = c.options.split_load;
  }
  CHECK(c.settle(5));
  CHECK(c.facts.ranges.size() == 1);
}

TEST_CASE("ranges do not merge when they are idle, large, at their minimum, pinned, or after a failed merge") {
  ModelCluster c = small_keyspace(3, 16, kMostlyCrossing);
  size_t left = 16;
  SECTION("idle") { c.facts.traffic = Traffic(); }
  SECTION("large") { c.facts.ranges[0].bytes = 4 * c.options.split_bytes; }
  SECTION("named") { c.options.ranges_min = left = 5; }
  SECTION("placed") {
    c.facts.ranges[7].pinned = true;
    left = 3;
  }
  SECTION("failed") {
    c.facts.ranges[0].merge_failed = true;
    left = 2;
  }
  REQUIRE(c.settle());
  CHECK(c.facts.ranges.size() == left);
}

TEST_CASE("a range whose commands cross splits at eight times the size") {
  ModelCluster c = small_keyspace(3, 1, {.crosses = true});
  c.facts.ranges[0].bytes = 8 * c.options.split_bytes;
  CHECK(plan(c.facts, c.options).empty());
  ++c.facts.ranges[0].bytes;
  REQUIRE(c.settle());
  CHECK(c.facts.ranges.size() == 2);
}

TEST_CASE("a busy range splits only if few commands cross and a less busy node can lead one half") {
  const auto [nodes, ranges, costly, splits] = GENERATE(table<uint32_t, uint32_t, bool, int>(
      {{3, 1, false, 1}, {3, 1, true, 0}, {1, 1, false, 0}, {3, 2, false, 1}, {2, 2, false, 0}}));
  ModelCluster c = small_keyspace(nodes, ranges, {.split_is_costly = costly});
  for (RangeCondition& range : c.facts.ranges) {
    range.load = 2 * c.options.split_load;
    range.hot_split = range.first_slot + 100;
  }
  CHECK(std::ranges::count(plan(c.facts, c.options), Order::Kind::kSplit, &Order::kind) == splits);
}

TEST_CASE("under steady writes a small keyspace merges to one evenly loaded range per node that its load needs") {
  const auto [load, left] = GENERATE(table<uint64_t, size_t>({{8000, 1}, {16'000, 2}, {160'000, 3}}));
  ModelCluster c = small_keyspace(3, 16, {.steady_writes = true, .peak_load = load});
  for (RangeCondition& range : c.facts.ranges) range.load = load / 16;
  REQUIRE(c.settle());
  CHECK(c.facts.ranges.size() == left);
  std::set<NodeId> leaders;
  for (const RangeCondition& range : c.facts.ranges) {
    CHECK(range.load <= load * 9 / 8 / left);
    leaders.insert(range.preferred);
  }
  CHECK(leaders.size() == left);
}

TEST_CASE("a keyspace splits until it reaches a raised minimum number of ranges") {
  ModelCluster c = small_keyspace(3, 1, kMostlyCrossing);
  c.options.ranges_min = 6;
  CHECK(plan(c.facts, c.options).empty());
  c.options.splits_up_to_min = true;
  REQUIRE(c.settle());
  CHECK(c.facts.ranges.size() == 6);
}

TEST_CASE("repairs that exceed one plan's search limit are completed by later plans") {
  ModelCluster c(Rebalancing::kFixed, 30, 3000);
  c.options.balance = false;
  c.options.moves_per_node = 20;
  for (size_t i = 0; i < 30; i += 3) c.facts.nodes[i].role = NodeCondition::Role::kDead;
  REQUIRE(c.settle(20));
  const std::vector<uint64_t> copies = c.weights();
  for (size_t i = 0; i < 30; ++i) CHECK(copies[i] == Approx(i % 3 == 0 ? 0 : 450).margin(5));
}

TEST_CASE("a node that is short of space gives ranges away, and gets none back") {
  const Rebalancing policy = GENERATE(Rebalancing::kFixed, Rebalancing::kDynamic, Rebalancing::kProportional);
  ModelCluster c(policy, 5, 100);
  c.options.reshapes_max = 0;
  REQUIRE(c.settle());
  const auto bytes_on = [&](NodeId node) {
    uint64_t bytes = 0;
    for (const RangeCondition& range : c.facts.ranges) bytes += std::ranges::count(range.replicas, node) * range.bytes;
    return bytes;
  };
  for (NodeCondition& node : c.facts.nodes)
    node.disk_bytes = bytes_on(node.id) * (node.id.value == 1 ? 101 : 200) / 100;
  for (int plans = 0;; ++plans) {
    REQUIRE(plans < 100);
    for (NodeCondition& node : c.facts.nodes) node.room_bytes = node.disk_bytes - bytes_on(node.id);
    const std::vector<Order> orders = plan(c.facts, c.options);
    if (orders.empty()) break;
    c.carry_out(orders);
  }
  CHECK(c.facts.nodes[0].room_bytes >= c.facts.nodes[0].disk_bytes / 100 * 10);
  CHECK(c.facts.nodes[0].room_bytes < c.facts.nodes[0].disk_bytes / 100 * 20);
}

TEST_CASE("a node with little space gets a missing replica, but none for balancing") {
  ModelCluster c(Rebalancing::kDynamic, 3, 30);
  c.options.reshapes_max = 0;
  c.add_node();
  c.facts.nodes.back().disk_bytes = 100 * c.options.split_bytes;
  c.facts.nodes.back().room_bytes = 12 * c.options.split_bytes;
  REQUIRE(c.settle());
  CHECK(c.moves == 0);
  c.facts.nodes[0].role = NodeCondition::Role::kDead;
  const std::vector<Order> orders = plan(c.facts, c.options);
  CHECK(std::ranges::count(orders, Order::Kind::kMove, &Order::kind) == c.options.moves_per_node);
}
