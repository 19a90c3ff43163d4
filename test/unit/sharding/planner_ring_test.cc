// Keyspaces whose replicas the hash ring alone places.
#include <catch2/catch.hpp>
#include <set>

#include "sharding/placement.h"
#include "sharding/ring_order.h"
#include "test/support/model_cluster.h"

namespace cairn::sharding {
namespace {

struct RingCluster : test::ModelCluster {
  RingCluster(uint32_t nodes, uint32_t zones) : ModelCluster(Rebalancing::kProportional, nodes, 256, 64) {
    options.ring_only = true;
    for (NodeCondition& node : facts.nodes) node.zone = zones == 0 ? "" : std::to_string(node.id.value % zones);
    REQUIRE(settle());
    moves = 0;
  }
};

TEST_CASE("without zones, the replicas of a range are the next nodes on the ring") {
  const RingCluster cluster(7, 0);
  std::vector<RingNode> members(cluster.facts.nodes.size());
  for (size_t i = 0; i < members.size(); ++i) members[i].node = cluster.facts.nodes[i].id;
  const HashRing ring(members);
  for (const RangeCondition& range : cluster.facts.ranges) {
    std::vector<NodeId> owners = ring.owners(ring_place(range.first_slot), 3);
    std::ranges::sort(owners);
    REQUIRE(range.replicas == owners);
  }
}

TEST_CASE("a node that joins the ring takes about its share, and nothing moves between the others") {
  const uint32_t nodes = GENERATE(3U, 5U, 11U), zones = GENERATE(0U, 2U, 3U);
  RingCluster cluster(nodes, zones);
  cluster.add_node(zones == 0 ? "" : "0");
  REQUIRE(cluster.settle());
  CHECK(cluster.facts.ranges.size() == 256);
  CHECK(cluster.moves == cluster.weights().back());
  if (zones == 0) CHECK(cluster.moved_share() == Approx(1.0 / (nodes + 1)).epsilon(0.25));
  for (const RangeCondition& range : cluster.facts.ranges) {
    std::set<std::string> used;
    for (const NodeId node : range.replicas) used.insert(cluster.facts.nodes[node.value - 1].zone);
    REQUIRE(used.size() == std::max(zones, 1U));
  }
}

TEST_CASE("each replica of a node that leaves the ring moves once, and returns if the node does") {
  RingCluster cluster(7, GENERATE(0U, 2U, 3U));
  const std::vector<uint64_t> before = cluster.weights();
  cluster.facts.nodes[0].role = GENERATE(NodeCondition::Role::kLeaving, NodeCondition::Role::kDead);
  REQUIRE(cluster.settle());
  CHECK(cluster.moves == before[0]);
  cluster.facts.nodes[0].role = NodeCondition::Role::kUp;
  REQUIRE(cluster.settle());
  CHECK(cluster.weights() == before);
}

TEST_CASE("no replica leaves the ring for a drain, a short absence, clients or a lower replication factor") {
  RingCluster cluster(6, 0);
  SECTION("a drain") { cluster.facts.nodes[0].role = NodeCondition::Role::kDrained; }
  SECTION("a short absence") { cluster.facts.nodes[0].takes_replicas = false; }
  SECTION("clients") {
    for (RangeCondition& range : cluster.facts.ranges) range.clients_node = {1};
  }
  SECTION("a lower replication factor") { cluster.options.copies = 2; }
  REQUIRE(cluster.settle());
  CHECK(cluster.moves == 0);
}

}  // namespace
}  // namespace cairn::sharding
