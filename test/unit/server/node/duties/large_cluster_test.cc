// Four whole nodes that behave like those of a large cluster: their links, reports and notices rest.
#include <catch2/catch.hpp>

#include "server/replica/replica.h"
#include "test/support/test_cluster.h"

using namespace cairn;
using namespace cairn::server;

namespace {

struct RestingNodes : test::TestCluster {
  static constexpr uint32_t kNodes = 4;

  RestingNodes() : TestCluster({.nodes = 0, .founders = kNodes}) {
    while (nodes.size() < kNodes) {
      add_node([](NodeOptions& options) {
        options.link.full_rate_peers = 0;
        options.ranges = 1;
        options.failures.lease_reads = true;
      });
    }
    h.run_for(2 * kSecond);
    leader = find_leader(RangeId{1});
    for (test::HarnessNode* node : nodes) {
      if (!node->node->replicas().contains(RangeId{1})) outsider = node;
    }
    REQUIRE((leader != nullptr && outsider != nullptr));
    REQUIRE(ask(*leader, {"SET", "k", "v"}) == "+OK\r\n");
    h.run_for(10 * kSecond);
  }

  bool has_lease() { return leader->node->replicas().at(RangeId{1})->core().may_serve(h.machine.clock.now()); }

  test::HarnessNode* leader = nullptr;
  test::HarnessNode* outsider = nullptr;  // It has no replica of the range.
};

}  // namespace

TEST_CASE_METHOD(RestingNodes, "an idle leader lets its lease lapse, and one that serves reads keeps it", "[resting]") {
  REQUIRE(h.run_until([&] { return !has_lease(); }, 2 * kSecond));
  CHECK(ask(*leader, {"GET", "k"}) == "$1\r\nv\r\n");
  h.run_for(300 * kMillisecond);
  for (int read = 0; read < 50; ++read) {
    REQUIRE(ask(*leader, {"GET", "k"}) == "$1\r\nv\r\n");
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
  REQUIRE_FALSE(ask(*outsider, {"INFO", "keyspace"}).empty());  // This begins the streams.
  h.run_for(5 * kSecond);
  REQUIRE_FALSE(ask(*outsider, {"HELLO", "3"}).empty());
  REQUIRE(ask(*outsider, {"CLIENT", "TRACKING", "ON"}).contains("+OK\r\n"));
  h.run_for(kSecond);
  outsider->take();
  REQUIRE(ask(*outsider, {"GET", "k"}) == "$1\r\nv\r\n");
  h.run_for(10 * kSecond);
  CHECK(outsider->take().empty());
  h.only_heartbeats_to = outsider->options.addresses.peer;
  h.run_for(kSecond);
  CHECK(outsider->take().contains("invalidate"));
}

TEST_CASE_METHOD(RestingNodes, "a subscriber gets messages again soon after its node was out of reach", "[resting]") {
  REQUIRE(ask(*outsider, {"SUBSCRIBE", "c"}).contains("subscribe"));
  h.run_for(5 * kSecond);
  for (const test::HarnessNode* node : nodes) cut_one_way(*outsider, *node);
  h.run_for(4 * kSecond);
  h.cut.clear();
  h.run_for(2500 * kMillisecond);
  CHECK(ask(*leader, {"PUBLISH", "c", "m"}) == ":1\r\n");
}
