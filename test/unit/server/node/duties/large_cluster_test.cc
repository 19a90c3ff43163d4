// Four whole nodes that behave like those of a large cluster: their links, reports and notices rest.
#include <catch2/catch.hpp>

#include "server/replica/replica.h"
#include "test/support/node_harness.h"

using namespace cairn;
using namespace cairn::server;

namespace {

struct RestingNodes {
  static constexpr int kNodes = 4;

  RestingNodes() {
    for (int i = 1; i <= kNodes; ++i) {
      NodeOptions options = test::NodeHarness::options("n" + std::to_string(i));
      options.link.full_rate_peers = 0;
      options.bootstrap = i == 1;
      options.initial_nodes = kNodes;
      options.ranges = 1;
      if (i != 1) options.join = {"n1:7379"};
      h.start(options);
    }
    h.run_for(2 * kSecond);
    for (auto& [address, node] : h.nodes) {
      const auto replica = node.node->replicas().find(RangeId{1});
      if (replica == node.node->replicas().end()) outsider = &node;
      if (replica != node.node->replicas().end() && replica->second->leads()) leader = &node;
    }
    REQUIRE((leader != nullptr && outsider != nullptr));
    REQUIRE(ask(*leader, "SET k v") == "+OK\r\n");
    h.run_for(10 * kSecond);
  }

  std::string ask(test::HarnessNode& node, const std::string& command) {
    node.session->on_input(command + "\r\n");
    std::string reply;
    REQUIRE(h.run_until([&] { return !(reply += node.take()).empty(); }));
    return reply;
  }
  bool has_lease() { return leader->node->replicas().at(RangeId{1})->core().may_serve(h.machine.clock.now()); }

  test::NodeHarness h;
  test::HarnessNode* leader = nullptr;
  test::HarnessNode* outsider = nullptr;  // It has no replica of the range.
};

}  // namespace

TEST_CASE_METHOD(RestingNodes, "an idle leader lets its lease lapse, and one that serves reads keeps it", "[resting]") {
  REQUIRE(h.run_until([&] { return !has_lease(); }, 2 * kSecond));
  CHECK(ask(*leader, "GET k") == "$1\r\nv\r\n");
  h.run_for(300 * kMillisecond);
  for (int read = 0; read < 50; ++read) {
    REQUIRE(ask(*leader, "GET k") == "$1\r\nv\r\n");
    REQUIRE_FALSE(h.run_until([&] { return !has_lease(); }, 200 * kMillisecond));
  }
}

TEST_CASE_METHOD(RestingNodes,
                 "infrequent health reports keep a large cluster healthy, and a drain is reported at once",
                 "[resting]") {
  const NodeHealthMonitor& health = outsider->node->health();
  CHECK_FALSE(h.run_until([&] { return !health.summary().survives_a_loss(); }, 10 * kSecond));
  const NodeId id = leader->node->identity().node;
  REQUIRE(health.can_accept_leadership(id));
  leader->node->drain(kSecond, [] {});
  CHECK(h.run_until([&] { return !health.can_accept_leadership(id); }, 400 * kMillisecond));
}

TEST_CASE_METHOD(RestingNodes,
                 "a tracking client's cache stays valid on an idle link, and is invalidated when notices stop arriving",
                 "[resting]") {
  ask(*outsider, "INFO keyspace");  // This begins the streams.
  h.run_for(5 * kSecond);
  ask(*outsider, "HELLO 3");
  REQUIRE(ask(*outsider, "CLIENT TRACKING ON").contains("+OK\r\n"));
  h.run_for(kSecond);
  outsider->take();
  REQUIRE(ask(*outsider, "GET k") == "$1\r\nv\r\n");
  h.run_for(10 * kSecond);
  CHECK(outsider->take().empty());
  h.only_heartbeats_to = outsider->options.addresses.peer;
  h.run_for(kSecond);
  CHECK(outsider->take().contains("invalidate"));
}

TEST_CASE_METHOD(RestingNodes, "a subscriber gets messages again soon after its node was out of reach", "[resting]") {
  REQUIRE(ask(*outsider, "SUBSCRIBE c").contains("subscribe"));
  h.run_for(5 * kSecond);
  for (const auto& [address, node] : h.nodes) h.cut.insert({outsider->options.addresses.peer, address});
  h.run_for(4 * kSecond);
  h.cut.clear();
  h.run_for(2500 * kMillisecond);
  CHECK(ask(*leader, "PUBLISH c m") == ":1\r\n");
}
