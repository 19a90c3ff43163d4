// A node is unready only if it serves nothing, or if its clients would be better served elsewhere.
#include <catch2/catch.hpp>

#include "server/node/node_admin.h"
#include "test/support/unwell_nodes.h"

using namespace cairn;
using namespace cairn::server;
using cairn::test::UnwellNode;
using cairn::test::UnwellNodes;

namespace {

void add_unused_keyspace(UnwellNodes& c, consensus::Protocol protocol, uint32_t replicas) {
  KeyspaceRecord record;
  record.name = "pages";
  record.ranges = 6;
  record.replication_factor = replicas;
  record.replication.protocol = protocol;
  c.nodes[0]->admin().submit_operator_request({.kind = Request::Kind::kCreateKeyspace, .text = record.encode()}, false,
                                              [](const std::string& reply) { REQUIRE_FALSE(reply.starts_with('-')); });
  c.h.run_for(5 * kSecond);
}

}  // namespace

TEST_CASE("ranges without a majority leave the nodes that serve other keys ready, also after a restart") {
  UnwellNodes c;
  add_unused_keyspace(c, consensus::Protocol::kRaft, 2);
  c.stop(c.nodes[2]);
  CHECK_FALSE(c.h.run_until([&] { return !c.nodes[0]->ready(nullptr) || !c.nodes[1]->ready(nullptr); }, 6 * kSecond));
  UnwellNode& node = c.nodes[1];
  CHECK_FALSE(node->cluster_ready(nullptr));

  const NodeOptions options = node.running->options;
  c.stop(node);
  c.wait([&] { return !c.nodes[0]->ready(nullptr); }, "a node that serves nothing");
  node.running = &c.h.start(options);
  c.wait([&] { return node->ready(nullptr); }, "the restarted node");
  CHECK_FALSE(node->cluster_ready(nullptr));
  CHECK(c.ask(node, {"SET", "k", "v"}) == "+OK\r\n");
}

TEST_CASE("only the smaller side of a network partition is unready, although both sides serve some keys") {
  UnwellNodes c(5, 5);
  for (const char* few : {"n1:7379", "n2:7379"}) {
    for (const char* many : {"n3:7379", "n4:7379", "n5:7379"}) {
      c.h.cut.emplace(few, many);
      c.h.cut.emplace(many, few);
    }
  }
  c.h.run_for(6 * kSecond);
  REQUIRE(c.led_by(c.nodes[0]) + c.led_by(c.nodes[1]) > 0);
  for (size_t i = 0; i < 5; ++i) CHECK(c.nodes[i]->ready(nullptr) == (i >= 2));
}

TEST_CASE("an expired certificate makes a node with a plain port unready only if another node has a good one") {
  UnwellNodes c;
  const TlsFacts expired{.certificate_ends = true, .client_certificate_expired = true};
  c.nodes[2]->admin().set_reported_tls_facts(expired);
  c.h.run_for(kSecond);
  std::string why;
  CHECK_FALSE(c.nodes[2]->ready(&why));
  CHECK(why == "the certificate of the TLS client port has expired");
  CHECK(c.nodes[0]->ready(nullptr));
  for (const UnwellNode& node : c.nodes) node->admin().set_reported_tls_facts(expired);
  c.h.run_for(kSecond);
  for (const UnwellNode& node : c.nodes) CHECK(node->ready(nullptr));
}

TEST_CASE("replicas of a quorum keyspace that lack their quorum do not keep a node ready") {
  UnwellNodes c(2, 2);
  add_unused_keyspace(c, consensus::Protocol::kQuorum, 2);
  c.stop(c.nodes[1]);
  c.h.run_for(6 * kSecond);
  CHECK_FALSE(c.nodes[0]->ready(nullptr));
}

TEST_CASE("the side of a network partition that serves a whole keyspace is ready, whatever its size") {
  using consensus::Protocol;
  const auto [count, unused, others_ready] = GENERATE(table<uint32_t, std::optional<Protocol>, bool>(
      {{5, std::nullopt, false}, {5, Protocol::kRaft, true}, {4, Protocol::kQuorum, false}}));
  CAPTURE(count, others_ready);
  UnwellNodes c(count, count, [](NodeOptions& options) { options.ranges = 1; });
  if (unused) add_unused_keyspace(c, *unused, 3);
  const auto members = c.nodes[0]->directory().ranges().at(c.range_of("k")).members;
  const auto serves = [&](const UnwellNode& node) {
    const NodeId id = node->admin().identity().node;
    return id == members[0].first || id == members[1].first;
  };
  for (const UnwellNode& from : c.nodes) {
    for (const UnwellNode& to : c.nodes) {
      if (serves(from) != serves(to)) c.h.cut.emplace(from.name + ":7379", to.name + ":7379");
    }
  }
  c.h.run_for(6 * kSecond);
  for (UnwellNode& node : c.nodes) {
    CHECK(node->ready(nullptr) == (serves(node) || others_ready));
    if (serves(node)) CHECK(c.ask(node, {"SET", "k", "v"}) == "+OK\r\n");
  }
}
