// Leadership that reaches a node after its graceful shutdown has begun. A peer may not have heard of the shutdown yet.
#include <algorithm>
#include <catch2/catch.hpp>

#include "server/replica/replica.h"
#include "test/support/test_cluster.h"

using namespace cairn;
using namespace cairn::server;
using namespace cairn::test;

namespace {

// A cluster in which one node has handed over all its leaderships, but still runs.
struct ClusterWithDrainedNode : TestCluster {
  HarnessNode& stopping = leader_of("key");
  const RangeId range = stopping.node->directory().range_map().locate({{}, sharding::key_slot("key")}).value();

  ClusterWithDrainedNode() {
    h.frame_delay = kMillisecond;
    bool drained = false;
    stopping.node->drain(2 * kSecond, [&] { drained = true; });
    REQUIRE(h.run_until([&] { return drained && another_node_leads(); }));
  }

  bool is_leader(const HarnessNode& node) const { return node.node->replicas().at(range)->leads(); }
  bool another_node_leads() const {
    return std::ranges::any_of(nodes, [&](const HarnessNode* node) { return node != &stopping && is_leader(*node); });
  }
  bool stopping_node_has_role(consensus::Role role) const {
    return stopping.node->replicas().at(range)->core().role() == role;
  }
  void start_transfer_to_stopping_node() {
    h.run_for(10 * kMillisecond);  // A new leader refuses a transfer until it has heard from that follower.
    Node& leader = *leader_of("key").node;
    leader.data_plane().transfer_leadership(*leader.replicas().at(range), stopping.node->identity().node);
  }
  void transfer_to_stopping_node() {
    start_transfer_to_stopping_node();
    REQUIRE(h.run_until([&] { return stopping_node_has_role(consensus::Role::kLeader); }, kSecond));
  }
};

}  // namespace

TEST_CASE_METHOD(ClusterWithDrainedNode, "a stopping node hands leadership away again each time it receives it",
                 "[shutdown]") {
  Session& session = client(leader_of("key"));
  for (int round = 1; round <= 3; ++round) {
    transfer_to_stopping_node();
    CHECK(ask(session, {"INCR", "key"}) == ":" + std::to_string(round) + "\r\n");
    REQUIRE(h.run_until([&] { return another_node_leads(); }, 200 * kMillisecond));
  }
}

TEST_CASE_METHOD(ClusterWithDrainedNode, "a stopping node does not exit as a leader", "[shutdown]") {
  h.run_for(GENERATE(0, 15, 30, 45) * kMillisecond);  // The next tick must not matter.
  transfer_to_stopping_node();
  bool left = false;
  stopping.node->leave(500 * kMillisecond, [&] { left = true; });
  REQUIRE(h.run_until([&] { return left; }, 100 * kMillisecond));
  CHECK(stopping_node_has_role(consensus::Role::kFollower));
  CHECK(h.run_until([&] { return another_node_leads(); }, 20 * kMillisecond));
}

TEST_CASE("nodes that all stop at once do not wait a second time for a successor", "[shutdown]") {
  TestCluster cluster;
  size_t drained = 0, left = 0;
  for (HarnessNode* node : cluster.nodes) node->node->drain(2 * kSecond, [&] { ++drained; });
  REQUIRE(cluster.h.run_until([&] { return drained == cluster.nodes.size(); }));
  for (HarnessNode* node : cluster.nodes) node->node->leave(500 * kMillisecond, [&] { ++left; });
  CHECK(cluster.h.run_until([&] { return left == cluster.nodes.size(); }, 100 * kMillisecond));
}
