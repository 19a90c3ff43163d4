// Ranges that split, merge and move under their clients, and nodes that come and go.
#include <catch2/catch.hpp>

#include "server/cluster/planner/advice.h"
#include "server/cluster/wire/requests.h"
#include "storage/tablet/tablet_store.h"
#include "test/support/test_cluster.h"

using namespace cairn;
using namespace cairn::server;

namespace {

using Ask = Request::Kind;

// One range on the first three nodes. Nothing is balanced.
struct OperatedCluster : test::TestCluster {
  explicit OperatedCluster(size_t count = 3) : TestCluster({.settle = 5 * kSecond}, settings) {
    while (nodes.size() < count) join();
  }
  static void settings(size_t /*index*/, NodeOptions& o) {
    o.ranges = 1;
    o.balance = false;
    o.replace_after = 20 * kSecond;
    o.snapshot_chunk_bytes = 4 << 10;
    o.snapshot_bytes_per_second = 100 << 10;
    o.store.compression = storage::Compression::kNone;
  }
  void join(const std::function<void(NodeOptions&)>& adjust = nullptr) {
    const test::HarnessNode& node = add_node(adjust);
    wait([&] { return node.node->ready(nullptr); }, "the new node");
    h.run_for(2 * kSecond);
  }
  const Directory& directory() { return nodes[0]->node->directory(); }
  // The first job that this node lists.
  std::string cancel(size_t node = 0) {
    const std::vector<Job> jobs = nodes[node]->node->admin().jobs();
    REQUIRE_FALSE(jobs.empty());
    std::string reply;
    nodes[node]->node->admin().cancel_job(jobs.front(), false, [&](std::string text) { reply = std::move(text); });
    wait([&] { return !reply.empty(); }, "the answer");
    return reply;
  }
  void rest() {
    wait([&] { return directory().with_orders().empty(); }, "the order");
    h.run_for(2 * kSecond);
  }
  void order(const Request& wanted) {
    const std::string reply = submit(wanted);
    INFO(reply);
    REQUIRE(reply.starts_with('+'));
    rest();
  }
  void fill(int keys, size_t bytes = 1) {
    for (int i = 0; i < keys; ++i)
      REQUIRE(ask(*nodes[0], {"SET", "k" + std::to_string(i), std::string(bytes, 'v')}) == "+OK\r\n");
  }
  uint64_t snapshots() {
    uint64_t sum = 0;
    for (const test::HarnessNode* node : nodes)
      sum += node->node != nullptr ? node->node->data_plane().snapshots().metrics().received.get() : 0;
    return sum;
  }
  ReplicaId replica_on(uint64_t node) { return directory().ranges().begin()->second.replica_on({node}); }
};

}  // namespace

TEST_CASE("a split and a merge need no snapshot, and commands on all keys follow them") {
  OperatedCluster c(4);
  c.fill(50);
  c.order({.kind = Ask::kSplit, .range = {1}});
  REQUIRE(c.directory().ranges().size() == 2);
  CHECK(c.ask(*c.nodes[3], {"DBSIZE"}) == ":50\r\n");
  CHECK(c.ask(*c.nodes[3], {"KEYS", "*"}).starts_with("*50\r\n"));
  c.order({.kind = Ask::kMerge, .range = {1}});
  REQUIRE(c.directory().ranges().size() == 1);
  CHECK(c.ask(*c.nodes[1], {"DBSIZE"}) == ":50\r\n");
  CHECK(c.nodes[1]->node->data_plane().store().tablets() == std::vector<RangeId>{{0}, {3}});
  CHECK(c.snapshots() == 0);
  CHECK(c.ask(*c.nodes[3], {"FLUSHALL"}) == "+OK\r\n");
  CHECK(c.ask(*c.nodes[2], {"DBSIZE"}) == ":0\r\n");
}

TEST_CASE("a new range starts although one of its founders first sees it with an order") {
  OperatedCluster c;
  test::HarnessNode& late = *c.nodes[1];
  c.h.only_heartbeats_to = late.options.addresses.peer;
  KeyspaceRecord record;
  record.name = "new";
  record.number = record.ranges = 1;
  record.replication_factor = 2;
  using consensus::Protocol;
  record.replication.protocol = GENERATE(Protocol::kRaft, Protocol::kMultiPaxos, Protocol::kZab);
  REQUIRE(c.submit({.kind = Ask::kCreateKeyspace, .text = record.encode()}).starts_with('+'));
  const sharding::RangeDescriptor row = c.directory().ranges().rbegin()->second;
  REQUIRE(row.replica_on(late.node->identity().node).value != 0);
  REQUIRE(c.ask(*c.nodes[0], {"SELECT", "1"}) == "+OK\r\n");
  REQUIRE(c.ask(*c.nodes[0], {"FT.CREATE", "i", "SCHEMA", "t", "TAG"}) == "+OK\r\n");
  c.wait([&] { return c.directory().with_orders().contains(row.id); }, "the order of the index");
  REQUIRE_FALSE(late.node->replicas().contains(row.id));
  c.h.only_heartbeats_to.clear();
  c.restart(late);
  c.rest();
  CHECK(c.ask(*c.nodes[0], {"HSET", "key", "t", "tag"}) == ":1\r\n");
  CHECK(c.ask(*c.nodes[0], {"FT.SEARCH", "i", "@t:{tag}", "LIMIT", "0", "0"}) == "*1\r\n:1\r\n");
}

TEST_CASE("the right half of a split has its parent's leader and term, without an election") {
  OperatedCluster c;
  test::HarnessNode* leader = c.find_leader({1});
  const Term term = leader->node->replicas().at({1})->core().term();
  c.order({.kind = Ask::kSplit, .range = {1}});
  CHECK(c.find_leader({2}) == leader);
  for (const test::HarnessNode* node : c.nodes) {
    CHECK(node->node->replicas().at({2})->core().term() == term);
    CHECK(node->node->replicas().at({2})->core().leader() == leader->node->identity().node);
  }
  c.fill(20);
  c.stop(*leader);
  CHECK(c.ask(*c.nodes[leader == c.nodes.front() ? 1 : 0], {"DBSIZE"}) == ":20\r\n");
}

TEST_CASE("hundreds of idle ranges return to their preferred leaders within seconds") {
  test::TestCluster c([](size_t, NodeOptions& o) { o.ranges = 600; });
  const auto owners_lead = [&] {
    return std::ranges::all_of(c.nodes[0]->node->directory().ranges(), [&](const auto& range) {
      const test::HarnessNode* leader = c.find_leader(range.first);
      return leader != nullptr && leader->node->identity().node == c.nodes[0]->node->directory().owner(range.first);
    });
  };
  for (const auto& [range, replica] : c.nodes[1]->node->replicas()) replica->step(consensus::Transfer{{3}});
  c.h.run_for(100 * kMillisecond);
  REQUIRE_FALSE(owners_lead());
  c.h.run_for(5 * kSecond);
  CHECK(owners_lead());
}

TEST_CASE("the commands of a connection keep their order through a split and a merge") {
  OperatedCluster c(4);
  test::HarnessNode& through = *c.nodes[GENERATE(0, 1, 3)];
  std::string expected, replies;
  const auto append_while_ordered = [&](const Request& request) {
    bool granted = false;
    c.nodes[0]->node->admin().submit_operator_request(request, false, [&](const std::string&) { granted = true; });
    while (!granted || !c.directory().with_orders().empty()) {
      const std::string digit = std::to_string(expected.size() % 10);
      through.session->on_input(test::request({"APPEND", "foo", digit}));  // slot 12182
      expected += digit;
      c.h.run_for(100 * kMicrosecond);
      replies += through.take();
    }
    c.h.run_for(2 * kSecond);
    replies += through.take();
  };
  append_while_ordered({.kind = Ask::kSplit, .range = {1}});
  append_while_ordered({.kind = Ask::kMerge, .range = {1}});
  CHECK(c.directory().ranges().begin()->first == RangeId{3});
  CHECK(!replies.contains('-'));
  CHECK(c.ask(through, {"GET", "foo"}) == test::bulk(expected));
}

TEST_CASE("a blocked client follows its key through a split and a merge") {
  OperatedCluster c;
  c.nodes[1]->session->on_input(test::request({"BLPOP", "foo", "0"}));
  c.order({.kind = Ask::kSplit, .range = {1}});
  c.order({.kind = Ask::kMerge, .range = {1}});
  CHECK(c.nodes[1]->take().empty());
  CHECK(c.ask(*c.nodes[0], {"RPUSH", "foo", "x"}) == ":1\r\n");
  c.h.run_for(10 * kMillisecond);
  CHECK(c.nodes[1]->take() == "*2\r\n$3\r\nfoo\r\n$1\r\nx\r\n");
}

TEST_CASE("writes before and during a leadership transfer in the same turn all get their replies") {
  OperatedCluster c;
  test::HarnessNode& leader = *c.find_leader({1});
  Replica& replica = *leader.node->replicas().at({1});
  leader.session->on_input(test::request({"INCR", "foo"}));
  c.wait([&] { return replica.core().last_index() > replica.core().commit_index(); }, "the proposal");
  leader.session->on_input(test::request({"INCR", "foo"}));
  leader.node->data_plane().transfer_leadership(replica, NodeId{&leader == c.nodes.front() ? 2u : 1u});
  c.h.run_for(kSecond);
  CHECK(leader.take() == ":1\r\n:2\r\n");
}

TEST_CASE("a merge is abandoned, and both ranges take writes again, if a node is not ready") {
  OperatedCluster c;
  c.order({.kind = Ask::kSplit, .range = {1}});
  REQUIRE(c.submit({.kind = Ask::kMerge, .range = {1}}, true).starts_with('+'));
  for (const size_t from : {0U, 1U}) c.cut_one_way(*c.nodes[from], *c.nodes[2]);
  REQUIRE(c.submit({.kind = Ask::kMerge, .range = {1}}).starts_with('+'));
  c.rest();
  CHECK(c.directory().ranges().size() == 2);
  CHECK(c.directory().decisions().back().decision.text.contains("node 3 was not ready"));
  CHECK(c.ask(*c.nodes[0], {"SET", "foo", "x"}) == "+OK\r\n");
}

TEST_CASE("a replica moves away and back, and its snapshot resumes after a lost connection") {
  OperatedCluster c(4);
  c.fill(100, 2000);
  REQUIRE(c.submit({.kind = Ask::kMove, .range = {1}, .node = {4}, .from = {2}}).starts_with('+'));
  const SnapshotMetrics& received = c.nodes[3]->node->data_plane().snapshots().metrics();
  c.wait([&] { return received.bytes_received.get() > 100'000; }, "half of the snapshot");
  c.cut_off(*c.nodes[3]);
  c.h.run_for(3 * kSecond);
  c.h.cut.clear();
  c.rest();
  CHECK(received.bytes_received.get() < 230'000);
  CHECK(c.nodes[1]->node->data_plane().store().tablets() == std::vector<RangeId>{{0}});
  c.order({.kind = Ask::kMove, .range = {1}, .node = {2}, .from = {1}});
  CHECK((c.replica_on(2) == ReplicaId{5} && c.replica_on(1) == ReplicaId{}));
  CHECK(c.ask(*c.nodes[0], {"DBSIZE"}) == ":100\r\n");
}

TEST_CASE("a move is cancelled at any step, or the answer says that it has ended") {
  OperatedCluster c(4);
  c.fill(10);
  const NodeId from{GENERATE(1U, 2U)};  // the leader, and a follower
  const Duration delay = GENERATE(0, 1, 3, 10, 30, 60, 100, 150, 200, 300, 600) * kMillisecond;
  REQUIRE(c.submit({.kind = Ask::kMove, .range = {1}, .node = {4}, .from = from}).starts_with('+'));
  c.h.run_for(delay);
  const std::string reply = c.submit({.kind = Ask::kMove, .range = {1}, .serial = 1});
  const bool taken_back = reply.starts_with('+');
  CHECK((taken_back || (delay > 0 && reply.contains("has ended"))));
  c.rest();
  CHECK(c.nodes[from.value - 1]->node->replicas().contains({1}) == taken_back);
  CHECK(c.nodes[3]->node->replicas().contains({1}) != taken_back);
  CHECK(c.nodes[2]->node->replicas().at({1})->core().configuration().members().size() == 3);
  CHECK(c.ask(*c.nodes[3], {"DBSIZE"}) == ":10\r\n");
}

TEST_CASE("a cancelled move ends its snapshot, also when the leader of the range fails") {
  OperatedCluster c(4);
  c.order({.kind = Ask::kTransfer, .range = {1}, .node = {3}});
  c.fill(100, 20'000);
  REQUIRE(c.submit({.kind = Ask::kMove, .range = {1}, .node = {4}, .from = {2}}).starts_with('+'));
  c.wait([&] { return c.nodes[3]->node->data_plane().snapshots().metrics().bytes_received.get() > 0; }, "the snapshot");
  CHECK_THAT(c.cancel(), Catch::StartsWith("+range 1 stays on nodes 1, 2, 3"));
  if (GENERATE(false, true)) c.stop(*c.nodes[2]);
  c.rest();
  CHECK(c.nodes[3]->node->admin().jobs().empty());
  CHECK(c.snapshots() == 0);
  CHECK((c.replica_on(2) == ReplicaId{2} && c.replica_on(4) == ReplicaId{}));
  CHECK(c.ask(*c.nodes[3], {"DBSIZE"}) == ":100\r\n");
}

TEST_CASE("a cancelled snapshot is followed by another one") {
  OperatedCluster c(4);
  c.fill(100, 4000);
  REQUIRE(c.submit({.kind = Ask::kMove, .range = {1}, .node = {4}, .from = {2}}).starts_with('+'));
  c.wait([&] { return c.nodes[3]->node->data_plane().snapshots().metrics().bytes_received.get() > 0; }, "the snapshot");
  std::string reply;
  NodeAdmin& receiver = c.nodes[3]->node->admin();
  receiver.cancel_job(receiver.jobs().back(), false, [&](std::string text) { reply = std::move(text); });
  CHECK_THAT(reply, Catch::Contains("range-1-1 is its move"));
  CHECK(receiver.snapshot_transfers().empty());
  c.rest();
  CHECK(c.replica_on(4) != ReplicaId{});
}

TEST_CASE("after a cancelled merge both ranges take writes again") {
  OperatedCluster c;
  c.order({.kind = Ask::kSplit, .range = {1}});
  for (const size_t from : {0U, 1U}) c.cut_one_way(*c.nodes[from], *c.nodes[2]);
  REQUIRE(c.submit({.kind = Ask::kMerge, .range = {1}}).starts_with('+'));
  CHECK_THAT(c.cancel(), Catch::StartsWith("+range 1 stays"));
  c.h.cut.clear();
  c.rest();
  CHECK(c.directory().ranges().size() == 2);
  for (const std::string key : {"foo", "bar"}) CHECK(c.ask(*c.nodes[2], {"SET", key, "x"}) == "+OK\r\n");
}

TEST_CASE("the move of a node that leaves is cancelled only with its decommission") {
  OperatedCluster c(4);
  c.fill(100, 20'000);
  REQUIRE(c.submit({.kind = Ask::kDecommission, .node = {2}}).starts_with('+'));
  c.wait([&] { return !c.directory().with_orders().empty(); }, "the move");
  const Request back{.kind = Ask::kMove, .range = {1}, .serial = 1};
  CHECK_THAT(c.submit(back), Catch::Contains("cancel the job decommission-2 first"));
  CHECK(c.cancel().starts_with('+'));
  c.order(back);
  CHECK(c.replica_on(2) == ReplicaId{2});
  CHECK_THAT(c.submit(back), Catch::Contains("has ended"));
}

TEST_CASE("a node that is silent for long is replaced, and drops its replica when it returns") {
  OperatedCluster c(4);
  c.stop(*c.nodes[2]);
  c.h.run_for(15 * kSecond);
  CHECK(c.replica_on(3) != ReplicaId{});
  c.wait([&] { return c.replica_on(3) == ReplicaId{}; }, "the repair");
  c.start(*c.nodes[2]);
  c.wait([&] { return !c.nodes[2]->node->replicas().contains({1}); }, "the old copy to go");
}

TEST_CASE("a new node at the address of a silent one takes its place") {
  OperatedCluster c;
  c.fill(5);
  c.stop(*c.nodes[2]);
  c.join([&](NodeOptions& o) { o.addresses = c.nodes[2]->options.addresses; });
  c.wait([&] { return !c.directory().nodes().contains({3}); }, "the lost node to go");
  c.h.run_for(5 * kSecond);
  CHECK(c.nodes[0]->node->health().summary().messages.empty());
  c.stop(*c.nodes[0]);
  CHECK(c.ask(*c.nodes[1], {"DBSIZE"}) == ":5\r\n");
}

TEST_CASE("a decommission is refused where it cannot work, and else ends with the node gone") {
  OperatedCluster c;
  CHECK(c.submit({.kind = Ask::kDecommission, .node = {2}}).contains("add a node first"));
  CHECK(c.submit({.kind = Ask::kDecommission, .node = {9}}).starts_with(kNoSuchThing));
  c.join();
  CHECK(c.submit({.kind = Ask::kDecommission, .node = {2}}, true).contains("hands over 1 replicas"));
  CHECK(!c.directory().nodes().at({2}).leaves());
  bool removed = false;
  c.nodes[1]->node->on_removed = [&] { removed = true; };
  REQUIRE(c.submit({.kind = Ask::kDecommission, .node = {2}}).starts_with('+'));
  c.wait([&] { return removed; }, "the node to learn it");
  c.stop(*c.nodes[1]);
  c.join();
  CHECK(c.nodes[4]->node->identity().node == NodeId{5});
  CHECK(c.nodes[0]->node->replicas().at(kSystemRange)->core().configuration().members().size() == 4);
}

TEST_CASE("a node without replicas may not be decommissioned while another leaving node needs it") {
  OperatedCluster c(4);
  REQUIRE(c.replica_on(4).value == 0);
  c.order({.kind = Ask::kDrain, .node = {4}});  // so it gets no copy yet
  REQUIRE(c.submit({.kind = Ask::kDecommission, .node = {2}}).starts_with('+'));
  CHECK(c.submit({.kind = Ask::kDecommission, .node = {4}}).contains("add a node first"));
}

TEST_CASE("a decommissioned node learns of its removal although it still hears the former leader of the system range") {
  OperatedCluster c(5);
  bool removed = false;
  c.nodes[4]->node->on_removed = [&] { removed = true; };
  c.cut_link(*c.nodes[1], *c.nodes[4]);
  c.nodes[0]->node->replicas().at(kSystemRange)->step(consensus::Transfer{{2}});
  c.wait([&] { return c.find_leader(kSystemRange) == c.nodes[1]; }, "the new leader");
  c.h.run_for(2 * kSecond);
  REQUIRE(c.submit({.kind = Ask::kDecommission, .node = {5}}).starts_with('+'));
  c.wait([&] { return c.directory().all_nodes().at({5}).membership == Membership::kGone; }, "the node to be gone");
  CHECK_THROWS_WITH(c.h.run_until([&] { return removed; }), Catch::Contains("has been removed from the cluster"));
}

TEST_CASE("a drained node leads nothing until it is resumed") {
  OperatedCluster c;
  const NodeId leader = c.find_leader({1})->node->identity().node;
  c.order({.kind = Ask::kDrain, .node = leader});
  CHECK(c.led_by(*c.nodes[leader.value - 1]) == 0);
  c.order({.kind = Ask::kResume, .node = leader});
  c.wait([&] { return c.find_leader({1}) == c.nodes[leader.value - 1]; }, "the leadership to come back");
}
