// Nodes that found a cluster, join one, or go on without those that are lost.
#include <catch2/catch.hpp>

#include "consensus/quorum_rule.h"
#include "test/support/test_cluster.h"

using namespace cairn;
using namespace cairn::server;
using cairn::test::bulk;
using cairn::test::HarnessNode;
using cairn::test::NodeHarness;
using cairn::test::TestCluster;

namespace {

// With an empty directory, at the addresses of `name`.
NodeOptions on_a_new_disk(const std::string& name, std::vector<std::string> join) {
  NodeOptions options = NodeHarness::options(name);
  options.data_dir = name + "-new";
  options.join = std::move(join);
  return options;
}

NodeOptions of_a_founder(const std::string& name, std::vector<std::string> join) {
  NodeOptions options = on_a_new_disk(name, std::move(join));
  options.bootstrap = true;
  return options;
}

bool gets_ready(NodeHarness& h, const HarnessNode& node) {
  return h.run_until([&] { return node.node->ready(nullptr); }, 60 * kSecond);
}

// The harness delivers a call to whoever listens at an address, so a node that advertises another address than its own
// is only its request.
Result<std::string> ask_to_join(TestCluster& c, const std::string& uuid, const std::string& cluster,
                                const std::string& advertised) {
  const JoinFrame frame{uuid, cluster, {advertised, "new:6379", "new:8379"}, kBuildLevel, ""};
  std::optional<Result<std::string>> answer;
  c.nodes[0]->data->call("one:7379", frame.encode(), [&](Result<std::string> reply) { answer = std::move(reply); });
  REQUIRE(c.h.run_until([&] { return answer.has_value(); }));
  return *answer;
}

}  // namespace

TEST_CASE(
    "a node with --bootstrap and --join founds a cluster only after all others have answered that they are empty") {
  NodeHarness h;
  NodeOptions options = of_a_founder("one", {"two:7379", "three:7379"});
  options.initial_nodes = 3;
  const HarnessNode& one = h.start(options);
  h.start(on_a_new_disk("two", {"one:7379"}));
  h.run_for(3 * kSecond);
  CHECK(one.node->identity().cluster.empty());
  CHECK(gets_ready(h, h.start(on_a_new_disk("three", {"one:7379"}))));
  CHECK(one.node->identity().node == NodeId{1});
}

TEST_CASE("nodes that all have --bootstrap and name each other found one cluster") {
  NodeHarness h;
  for (const char* name : {"one", "two", "three"}) h.start(of_a_founder(name, {"one:7379", "two:7379", "three:7379"}));
  for (const auto& [address, node] : h.nodes) {
    REQUIRE(gets_ready(h, node));
    CHECK(node.node->identity().cluster == h.nodes.begin()->second.node->identity().cluster);
  }
}

TEST_CASE("the founder of a cluster joins it again after the loss of its disk") {
  TestCluster c;
  REQUIRE(c.ask(*c.nodes[1]->session, {"SET", "balance", "100"}) == "+OK\r\n");
  c.h.stop("one:7379");
  const HarnessNode& again = c.h.start(of_a_founder("one", {"two:7379", "nobody:7379"}));
  REQUIRE(gets_ready(c.h, again));
  CHECK(again.node->identity().node == NodeId{4});
  CHECK(c.ask(*again.session, {"GET", "balance"}) == bulk("100"));
}

TEST_CASE("a new cluster stops when an existing cluster looks for a member at its address") {
  const std::string other(16, 'c');
  NodeHarness h;
  const NodeOptions options = of_a_founder("one", {});
  REQUIRE(gets_ready(h, h.start(options)));
  CHECK_THROWS_WITH(h.nodes.at("one:7379").node->bootstrap_check().claimed(other, {2}, {1}), Catch::Contains("--join"));
  h.stop("one:7379");
  CHECK_THROWS_WITH(h.start(options), Catch::Contains("one-new/CLAIMED"));
  h.stop("one:7379");
  REQUIRE(h.fs.remove("one-new/CLAIMED"));
  const HarnessNode& own = h.start(options);
  REQUIRE(gets_ready(h, own));
  CHECK_NOTHROW(own.node->bootstrap_check().claimed(other, {2}, {1}));

  const TestCluster established;
  CHECK_NOTHROW(established.nodes[0]->node->bootstrap_check().claimed(other, {2}, {1}));
}

TEST_CASE("a join is refused if the node does not answer at its advertised address, or a member still does") {
  TestCluster c;
  const Directory& directory = c.nodes[0]->node->directory();
  const std::string uuid(16, 'n');
  const Identity two = c.nodes[1]->node->identity();
  const NodeId three = c.nodes[2]->node->identity().node;
  for (const auto& answer :
       {ask_to_join(c, uuid, "", "three:7379"), ask_to_join(c, two.uuid, two.cluster, "three:7379")}) {
    REQUIRE(answer);
    const JoinReplyFrame refusal = JoinReplyFrame::decode(*answer).value_or(JoinReplyFrame{});
    CHECK(refusal.status == JoinReplyFrame::Status::kRefused);
    CHECK_THAT(refusal.detail, Catch::Contains("runs at three:7379: peer.advertise"));
  }
  c.h.stop("three:7379");
  c.h.run_for(2 * kSecond);
  for (const std::string address : {"three:7379", "mistyped:7379"}) {
    const Result<std::string> answer = ask_to_join(c, uuid, "", address);
    REQUIRE(!answer);
    CHECK_THAT(answer.error().message, Catch::Contains("no answer at " + address));
  }
  CHECK(directory.all_nodes().size() == 3);
  CHECK(directory.nodes().at(three).membership == Membership::kUp);
}

TEST_CASE("a recovery completes although new nodes are waiting to join") {
  // At once, the survivor still leads and admits one of them in an entry that nobody else gets.
  const Duration pause = GENERATE(Duration{0}, 4 * kSecond);
  TestCluster c;
  Node& survivor = *c.nodes[0]->node;
  REQUIRE(c.ask(*c.nodes[0]->session, {"SET", "k", "v"}) == "+OK\r\n");
  c.h.run_for(kSecond);
  c.h.stop("two:7379");
  c.h.stop("three:7379");
  c.h.run_for(pause);
  for (const char* name : {"four", "two", "three"}) c.h.start(on_a_new_disk(name, {"one:7379"}));
  c.h.run_for(3 * kSecond);
  const std::set<NodeId> lost{{2}, {3}};
  REQUIRE(survivor.admin().assess_loss_of_nodes(lost));
  REQUIRE(survivor.admin().declare_nodes_lost(lost));
  for (const auto& [address, node] : c.h.nodes) CHECK(gets_ready(c.h, node));
  CHECK(!has_unrecorded_lost_nodes(lost, survivor.directory()));
  CHECK(c.ask(*c.h.nodes.at("two:7379").session, {"GET", "k"}) == bulk("v"));
}

TEST_CASE("a recovery repairs a Multi-Paxos range that has a majority but no election quorum") {
  STATIC_REQUIRE(consensus::can_elect_and_accept(3, 5));
  STATIC_REQUIRE(!consensus::can_elect_and_accept(3, 5, 2));
  STATIC_REQUIRE(!consensus::can_elect_and_accept(3, 5, 4));
  NodeHarness h;
  std::vector<HarnessNode*> nodes;
  for (const char* name : {"one", "two", "three", "four", "five"}) {
    NodeOptions options = nodes.empty() ? of_a_founder(name, {}) : on_a_new_disk(name, {"one:7379"});
    options.initial_nodes = options.replication_factor = 5;
    nodes.push_back(&h.start(options));
  }
  REQUIRE(h.run_until([&] { return nodes[0]->node->cluster_ready(nullptr); }));
  KeyspaceRecord record{.strategy = {}, .name = "flexible", .sharding = Sharding::kWhole};
  record.replication = {.protocol = consensus::Protocol::kMultiPaxos, .write_quorum = 2};
  nodes[0]->node->admin().submit_operator_request({.kind = Request::Kind::kCreateKeyspace, .text = record.encode()},
                                                  false, [](const std::string&) {});
  h.run_for(3 * kSecond);
  const RangeId range = nodes[0]->node->directory().ranges().rbegin()->first;
  const auto leads = [&](const HarnessNode* node) { return node->node->replicas().at(range)->leads(); };
  REQUIRE(std::ranges::partition(nodes, std::not_fn(leads)).size() == 1);
  std::set<NodeId> lost;
  for (; nodes.size() > 3; nodes.pop_back()) {
    lost.insert(nodes.back()->node->identity().node);
    h.stop(std::string(nodes.back()->options.addresses.peer));
  }
  h.run_for(3 * kSecond);
  CHECK(std::ranges::none_of(nodes, leads));
  for (const HarnessNode* node : nodes) {
    const Result<Losses> losses = node->node->admin().assess_loss_of_nodes(lost);
    REQUIRE(losses);
    REQUIRE(losses->ranges.size() == 1);
    CHECK(losses->ranges[0].range == range);
    REQUIRE(node->node->admin().declare_nodes_lost(lost));
  }
  const auto mended = [&] { return nodes[0]->node->directory().find_range(range)->members.size() == 3; };
  CHECK(h.run_until([&] { return mended() && std::ranges::any_of(nodes, leads); }));
}
