// A node is unready only if it serves nothing, or if its clients would be better served elsewhere.
#include <catch2/catch.hpp>

#include "server/node/node_admin.h"
#include "test/support/test_cluster.h"

using namespace cairn;
using namespace cairn::server;
using cairn::test::HarnessNode;
using cairn::test::TestCluster;

namespace {

void add_unused_keyspace(TestCluster& c, consensus::Protocol protocol, uint32_t replicas) {
  KeyspaceRecord record;
  record.name = "pages";
  record.ranges = 6;
  record.replication_factor = replicas;
  record.replication.protocol = protocol;
  c.nodes[0]->node->admin().submit_operator_request(
      {.kind = Request::Kind::kCreateKeyspace, .text = record.encode()}, false,
      [](const std::string& reply) { REQUIRE_FALSE(reply.starts_with('-')); });
  c.h.run_for(5 * kSecond);
}

}  // namespace

TEST_CASE("ranges without a majority leave the nodes that serve other keys ready, also after a restart") {
  TestCluster c;
  add_unused_keyspace(c, consensus::Protocol::kRaft, 2);
  c.stop(*c.nodes[2]);
  CHECK_FALSE(c.h.run_until([&] { return !c.nodes[0]->node->ready(nullptr) || !c.nodes[1]->node->ready(nullptr); },
                            6 * kSecond));
  HarnessNode& node = *c.nodes[1];
  CHECK_FALSE(node.node->cluster_ready(nullptr));

  c.stop(node);
  c.wait([&] { return !c.nodes[0]->node->ready(nullptr); }, "a node that serves nothing");
  c.start(node);
  c.wait([&] { return node.node->ready(nullptr); }, "the restarted node");
  CHECK_FALSE(node.node->cluster_ready(nullptr));
  CHECK(c.ask(node, {"SET", "k", "v"}) == "+OK\r\n");
}

TEST_CASE("only the smaller side of a network partition is unready, although both sides serve some keys") {
  TestCluster c({.nodes = 5});
  for (const size_t few : {0U, 1U}) {
    for (const size_t many : {2U, 3U, 4U}) c.cut_link(*c.nodes[few], *c.nodes[many]);
  }
  c.h.run_for(6 * kSecond);
  REQUIRE(c.led_by(*c.nodes[0]) + c.led_by(*c.nodes[1]) > 0);
  for (size_t i = 0; i < 5; ++i) CHECK(c.nodes[i]->node->ready(nullptr) == (i >= 2));
}

TEST_CASE("an expired certificate makes a node with a plain port unready only if another node has a good one") {
  TestCluster c;
  const TlsFacts expired{.certificate_ends = true, .client_certificate_expired = true};
  c.nodes[2]->node->admin().set_reported_tls_facts(expired);
  c.h.run_for(kSecond);
  std::string why;
  CHECK_FALSE(c.nodes[2]->node->ready(&why));
  CHECK(why == "the certificate of the TLS client port has expired");
  CHECK(c.nodes[0]->node->ready(nullptr));
  for (const HarnessNode* node : c.nodes) node->node->admin().set_reported_tls_facts(expired);
  c.h.run_for(kSecond);
  for (const HarnessNode* node : c.nodes) CHECK(node->node->ready(nullptr));
}

TEST_CASE("replicas of a quorum keyspace that lack their quorum do not keep a node ready") {
  TestCluster c({.nodes = 2});
  add_unused_keyspace(c, consensus::Protocol::kQuorum, 2);
  c.stop(*c.nodes[1]);
  c.h.run_for(6 * kSecond);
  CHECK_FALSE(c.nodes[0]->node->ready(nullptr));
}

TEST_CASE("the side of a network partition that serves a whole keyspace is ready, whatever its size") {
  using consensus::Protocol;
  const auto [count, unused, others_ready] = GENERATE(table<uint32_t, std::optional<Protocol>, bool>(
      {{5, std::nullopt, false}, {5, Protocol::kRaft, true}, {4, Protocol::kQuorum, false}}));
  CAPTURE(count, others_ready);
  TestCluster c({.nodes = count}, [](size_t, NodeOptions& options) { options.ranges = 1; });
  if (unused) add_unused_keyspace(c, *unused, 3);
  const auto members = c.nodes[0]->node->directory().ranges().at(c.range_of("k")).members;
  const auto serves = [&](const HarnessNode& node) {
    const NodeId id = node.node->admin().identity().node;
    return id == members[0].first || id == members[1].first;
  };
  for (const HarnessNode* from : c.nodes) {
    for (const HarnessNode* to : c.nodes) {
      if (serves(*from) != serves(*to)) c.cut_one_way(*from, *to);
    }
  }
  c.h.run_for(6 * kSecond);
  for (HarnessNode* node : c.nodes) {
    CHECK(node->node->ready(nullptr) == (serves(*node) || others_ready));
    if (serves(*node)) CHECK(c.ask(*node, {"SET", "k", "v"}) == "+OK\r\n");
  }
}
