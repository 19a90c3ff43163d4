// What nodes say of the cluster, and what they do when disks are full or clocks are wrong.
#include <catch2/catch.hpp>

#include <algorithm>
#include <set>

#include "server/node/node_admin.h"
#include "server/replica/replica.h"
#include "storage/tablet/tablet.h"
#include "storage/tablet/tablet_store.h"
#include "test/support/test_cluster.h"

using namespace cairn;
using namespace cairn::server;
using cairn::test::bulk;
using cairn::test::HarnessNode;
using cairn::test::TestCluster;

namespace {

bool says(const HarnessNode& node, const std::string& name) {
  return std::ranges::any_of(node.node->health().summary().messages,
                             [&](const HealthMessage& m) { return m.name == name; });
}

// Until the store has noticed: it flushes, and finds no space.
void fill_disk(TestCluster& c, HarnessNode& node) {
  c.fill_disk(node);
  for (const auto& [id, replica] : node.node->replicas()) replica->tablet().flush();
  c.wait([&] { return !node.node->has_room(); }, "a full disk");
}

bool advertised(const HarnessNode& by, NodeId owner) {
  return std::ranges::any_of(by.node->directory().slot_map().owners,
                             [&](const auto& part) { return part.owner == owner; });
}

}  // namespace

TEST_CASE("the health summary goes from healthy to degraded to failing as nodes stop") {
  TestCluster c;
  for (const HarnessNode* node : c.nodes) {
    const HealthSummary& health = node->node->health().summary();
    CHECK(health.messages.empty());
    CHECK(health.ranges == 7);
    CHECK(health.survives_a_loss());
  }
  c.stop(*c.nodes[2]);
  c.h.run_for(4 * kSecond);
  for (size_t i = 0; i < 2; ++i) {
    const HealthSummary& health = c.nodes[i]->node->health().summary();
    CHECK_FALSE(health.survives_a_loss());
    CHECK_FALSE(health.failing());
    CHECK(health.leaderless == 0);
    CHECK(health.short_of_copies == 7);
    CHECK(says(*c.nodes[i], "node_unreachable"));
  }
  c.stop(*c.nodes[1]);
  c.h.run_for(5 * kSecond);
  const HealthSummary& health = c.nodes[0]->node->health().summary();
  CHECK(health.failing());
  CHECK(health.leaderless == 7);
  std::string why;
  CHECK_FALSE(c.nodes[0]->node->ready(&why));
  CHECK(why == "7 of the 7 ranges here know no leader; no answer comes from node 2 (two:6379), node 3 (three:6379)");
}

TEST_CASE(
    "a split that cannot link files marks the cluster as failing, and completes by copying if links are unsupported") {
  TestCluster c([](size_t, NodeOptions& options) { options.balance = false; });
  const auto answer_links_with = [&](ErrorCode code) {
    const auto fail = [code](storage::FileOp op, const std::string& path) {
      return op == storage::FileOp::kLink ? std::optional(Error{code, path}) : std::nullopt;
    };
    for (HarnessNode* node : c.nodes) c.disk_of(*node).set_policy({.fail = fail});
  };
  for (int i = 0; i < 100; ++i) REQUIRE(c.ask(*c.nodes[0], {"SET", "k" + std::to_string(i), "v"}) == "+OK\r\n");
  answer_links_with(ErrorCode::kIoError);
  c.nodes[0]->node->admin().submit_operator_request({.kind = Request::Kind::kSplit, .range = c.range_of("k0")}, false,
                                                    [](const auto&) {});
  c.h.run_for(7 * kSecond);
  for (const HarnessNode* node : c.nodes) {
    CHECK(node->node->health().summary().failing());
    CHECK(node->node->health().summary().leaderless == 1);
    CHECK(says(*node, "replica_halted"));
  }
  answer_links_with(ErrorCode::kUnsupported);
  c.h.run_for(7 * kSecond);
  CHECK(c.ask(*c.nodes[1], {"DBSIZE"}) == ":100\r\n");
  CHECK(c.nodes[1]->node->health().summary().ranges == 8);
  for (const HarnessNode* node : c.nodes) CHECK(node->node->health().summary().messages.empty());
}

TEST_CASE("after one node was bootstrapped and two have joined, no node claims that any may fail") {
  TestCluster c({.nodes = 3, .founders = 1});
  for (const HarnessNode* node : c.nodes) {
    const HealthSummary& health = node->node->health().summary();
    if (health.short_of_copies == 0) continue;  // copies were made meanwhile
    CHECK_FALSE(health.survives_a_loss());
    CHECK(says(*node, "copies_missing"));
    CHECK(health.decisive.contains({1}));
  }
}

TEST_CASE("a new node that reaches its peers before it has the directory gets replicas as soon as it has it") {
  TestCluster c;
  const test::HarnessNode& fourth = c.add_node();
  c.h.only_heartbeats_to = fourth.options.addresses.peer;
  c.wait([&] { return fourth.node->identity().node.value != 0; }, "its number");
  c.h.run_for(kSecond);
  REQUIRE(fourth.node->directory().nodes().empty());
  c.h.only_heartbeats_to.clear();
  CHECK(c.h.run_until([&] { return fourth.node->replicas().size() > 1; }, 5 * kSecond));
}

// What the last write has put into the log gets durable with the flush's records, before the turn that has put it there
// ends.
TEST_CASE("a write is acknowledged promptly when a flush has synced it along with its own records") {
  TestCluster c;
  c.stop(*c.nodes[2]);  // both of the others are needed
  c.h.run_for(5 * kSecond);
  c.h.events_a_turn = 20;
  for (int i = 0; i < 300; ++i) {
    for (size_t n = 0; n < 2; ++n) {
      for (const auto& [id, replica] : c.nodes[n]->node->replicas()) replica->tablet().flush();
    }
    REQUIRE(c.ask(*c.nodes[0], {"SET", "k" + std::to_string(i), "v"}, 100 * kMillisecond) == "+OK\r\n");
  }
}

TEST_CASE("a node with a full disk leads nothing, others take the writes, and it gets its ranges back with room") {
  TestCluster c;
  HarnessNode& full = *c.nodes[0];
  REQUIRE(c.led_by(full) >= 2);
  for (int i = 0; i < 30; ++i) REQUIRE(c.ask(full, {"SET", "k" + std::to_string(i), "before"}) == "+OK\r\n");
  fill_disk(c, full);
  const Instant began = c.h.machine.clock.now();
  c.wait([&] { return c.led_by(full) == 0; }, "the leaderships of the full node to go", 2 * kSecond);
  for (int round = 0; round < 20; ++round) {
    for (int i = 0; i < 30; ++i) {
      HarnessNode& through = *c.nodes[static_cast<size_t>(i) % 3];
      REQUIRE(c.ask(through, {"SET", "k" + std::to_string(i), std::to_string(round)}) == "+OK\r\n");
    }
    c.h.run_for(kSecond);
    CHECK(c.led_by(full) == 0);
  }
  CHECK(c.h.machine.clock.now() > began + 20 * kSecond);
  for (const HarnessNode* node : c.nodes) CHECK_FALSE(advertised(*node, {1}));
  for (const HarnessNode* node : c.nodes) {
    CHECK(says(*node, "disk_full"));
    CHECK_FALSE(node->node->health().summary().failing());
    CHECK_FALSE(node->node->health().summary().survives_a_loss());
  }
  c.repair_disk(full);
  c.wait([&] { return c.led_by(full) >= 2; }, "the node with room to lead again", 60 * kSecond);
  c.wait([&] { return full.node->health().summary().messages.empty(); }, "all to be well");
  c.wait([&] { return advertised(full, {1}); }, "the node to learn of its slots", kSecond);
}

TEST_CASE("a leader whose flushes fail hands its ranges over, and no client notices") {
  TestCluster c;
  HarnessNode& failing = c.leader_of("k");
  REQUIRE(c.ask(failing, {"SET", "k", "0"}) == "+OK\r\n");
  c.disk_of(failing).set_policy({.fail = [](storage::FileOp op, const std::string& path) -> std::optional<Error> {
    if (op == storage::FileOp::kWrite && path.contains(".sst")) return Error{ErrorCode::kIoError, path};
    return std::nullopt;
  }});
  Replica& replica = *failing.node->replicas().at(c.range_of("k"));
  replica.tablet().flush();
  c.wait([&] { return !replica.writable(); }, "a flush that fails");
  for (int count = 1; count <= 500; ++count) {
    REQUIRE(c.ask(*c.nodes[static_cast<size_t>(count) % 3], {"INCR", "k"}) == ":" + std::to_string(count) + "\r\n");
    c.h.run_for(20 * kMillisecond);
  }
  CHECK_FALSE(replica.leads());
}

TEST_CASE("with one disk full and another node down, reads go on and writes are refused with the reason") {
  TestCluster c;
  for (int i = 0; i < 30; ++i) REQUIRE(c.ask(*c.nodes[0], {"SET", "k" + std::to_string(i), "v"}) == "+OK\r\n");
  fill_disk(c, *c.nodes[0]);
  c.wait([&] { return c.led_by(*c.nodes[0]) == 0; }, "the leaderships of the full node to go");
  for (int i = 0; i < 30; ++i) REQUIRE(c.ask(*c.nodes[1], {"SET", "k" + std::to_string(i), "w"}) == "+OK\r\n");
  c.stop(*c.nodes[2]);
  c.wait([&] { return says(*c.nodes[0], "writes_refused") && says(*c.nodes[1], "writes_refused"); }, "the message");
  c.h.run_for(2 * kSecond);
  for (int i = 0; i < 30; ++i) {
    for (size_t node = 0; node < 2; ++node) {
      CHECK(c.ask(*c.nodes[node], {"GET", "k" + std::to_string(i)}) == bulk("w"));
      const std::string refused = c.ask(*c.nodes[node], {"SET", "k" + std::to_string(i), "x"});
      CHECK(refused.starts_with("-MISCONF the disk"));
    }
  }
  c.repair_disk(*c.nodes[0]);
  c.wait([&] { return c.ask(*c.nodes[1], {"SET", "k1", "x"}) == "+OK\r\n"; }, "writes once there is room");
}

TEST_CASE("after a leader's clock was ahead, new keys expire on time, also under the next leader") {
  const bool moves = GENERATE(false, true);
  TestCluster c;
  const RangeId range = c.range_of("k");
  HarnessNode* leader = c.find_leader(range);
  REQUIRE(leader != nullptr);
  c.clock_of(*leader).ahead_ms = 30'000;
  REQUIRE(c.ask(*leader, {"SET", "other{k}", "v"}) == "+OK\r\n");  // stamps an entry
  c.h.run_for(6 * kSecond);
  for (const HarnessNode* node : c.nodes) CHECK(says(*node, "clock_differs"));
  c.clock_of(*leader).ahead_ms = 0;
  if (moves) {
    c.stop(*leader);
    c.wait([&] { return (leader = c.find_leader(range)) != nullptr; }, "another leader");
  }
  REQUIRE(c.ask(*leader, {"SET", "k", "v", "PX", "2000"}) == "+OK\r\n");
  c.h.run_for(1500 * kMillisecond);
  CHECK(c.ask(*leader, {"GET", "k"}) == bulk("v"));
  c.h.run_for(kSecond);
  CHECK(c.ask(*leader, {"GET", "k"}) == "$-1\r\n");
}

TEST_CASE("a node starts on a full disk by giving up its reserve") {
  TestCluster c({.nodes = 1}, [](size_t, server::NodeOptions& options) { options.reserve_bytes = 1 << 20; });
  HarnessNode& node = *c.nodes[0];
  REQUIRE(c.ask(node, {"SET", "k", "v"}) == "+OK\r\n");
  c.stop(node);
  REQUIRE(*c.h.fs.exists("one/RESERVE"));
  storage::FaultPolicy policy;
  policy.fail = [&](storage::FileOp op, const std::string& path) -> std::optional<Error> {
    if (op == storage::FileOp::kWrite && *c.h.fs.exists("one/RESERVE")) return Error{ErrorCode::kNoSpace, path};
    return std::nullopt;
  };
  c.disk_of(node).set_policy(std::move(policy));
  c.start(node);
  c.wait([&] { return node.node->ready(nullptr); }, "the node");
  CHECK(c.ask(node, {"GET", "k"}) == "$1\r\nv\r\n");
}

TEST_CASE("a follower without memory for entries learns of a new leader") {
  test::TestCluster c([](size_t, NodeOptions& o) {
    o.ranges = 1;
    o.store.memtable_bytes = 16 << 10;
    o.store.memtable_budget_bytes = 64 << 10;
  });
  test::HarnessNode& leader = *c.find_leader({1});
  const auto first = static_cast<size_t>(std::ranges::find(c.nodes, &leader) - c.nodes.begin());
  test::HarnessNode& stuck = *c.nodes[(first + 1) % 3];
  c.fill_disk(stuck, "/sst/");
  for (int i = 0; stuck.node->data_plane().store().has_memory(); ++i) {
    REQUIRE(i < 1000);
    REQUIRE(c.ask(leader, {"SET", "k" + std::to_string(i), std::string(2000, 'v')}) == "+OK\r\n");
  }
  const NodeId next = c.nodes[(first + 2) % 3]->node->identity().node;
  leader.node->data_plane().transfer_leadership(*leader.node->replicas().at({1}), next);
  c.h.run_for(20 * kMillisecond);
  REQUIRE(leader.node->replicas().at({1})->core().term() == stuck.node->replicas().at({1})->core().term());
  CHECK(stuck.node->replicas().at({1})->core().leader().value != 0);
  CHECK(c.ask(stuck, {"STRLEN", "k0"}) == ":2000\r\n");
}

TEST_CASE("the status tells of a change of metadata that is late, although each of its round trips is in time") {
  TestCluster c;
  HarnessNode& node = **std::ranges::find_if(c.nodes, [&](auto* one) { return one != c.find_leader(kSystemRange); });
  c.h.frame_delay = 50 * kMillisecond;
  // All changes conflict, so only one of them succeeds in each round.
  for (int i = 0; i < 30; ++i) TestCluster::send(c.client(node), {{"ACL", "SETUSER", "user" + std::to_string(i)}});
  c.h.run_for(2 * kSecond);
  CHECK_FALSE(says(node, "forwards_wait"));
  c.wait([&] { return says(*c.find_leader(kSystemRange), "forwards_wait"); }, "the warning", 2 * kSecond);
  CHECK(c.receive(*c.clients.back().second) == "+OK\r\n");
  c.wait([&] { return !says(node, "forwards_wait"); }, "the end of the warning");
}

TEST_CASE("competing changes of metadata between nodes that have always been distant cause no warning") {
  TestCluster c({.nodes = 0, .founders = 3});
  c.h.frame_delay = 50 * kMillisecond;
  while (c.nodes.size() < 3) c.add_node();
  c.wait_until_ready();
  c.h.run_for(3 * kSecond);
  HarnessNode& node = **std::ranges::find_if(c.nodes, [&](auto* one) { return one != c.find_leader(kSystemRange); });
  for (int i = 0; i < 30; ++i) TestCluster::send(c.client(node), {{"ACL", "SETUSER", "user" + std::to_string(i)}});
  CHECK_FALSE(c.h.run_until([&] { return says(node, "forwards_wait"); }, 6 * kSecond));
  CHECK(TestCluster::take(*c.clients.back().second).empty());
  CHECK(c.receive(*c.clients.back().second) == "+OK\r\n");
}

TEST_CASE("the nodes of another sloppy keyspace do not count as stand-ins") {
  TestCluster c;
  for (uint32_t number = 20; number < 23; ++number) {
    KeyspaceRecord record{.strategy = {}, .name = "sloppy" + std::to_string(number), .number = number, .ranges = 1};
    record.replication_factor = 2;
    record.replication.protocol = consensus::Protocol::kQuorum;
    record.replication.sloppy = true;
    REQUIRE_FALSE(c.submit({.kind = Request::Kind::kCreateKeyspace, .text = record.encode()}).starts_with('-'));
    c.h.run_for(3 * kSecond);
  }
  c.stop(*c.nodes.back());
  c.h.run_for(5 * kSecond);
  CHECK(c.nodes.front()->node->health().summary().failing());
}

TEST_CASE("the status tells of a leaderless write that waits for its replicas, before it fails") {
  TestCluster c;
  KeyspaceRecord record{.strategy = {}, .name = "leaderless", .number = 20, .ranges = 1};
  record.replication.protocol = consensus::Protocol::kQuorum;
  REQUIRE_FALSE(c.submit({.kind = Request::Kind::kCreateKeyspace, .text = record.encode()}).starts_with('-'));
  HarnessNode& node = *c.nodes.front();
  REQUIRE(c.last_reply(*node.session, {{"SELECT", "20"}, {"SET", "k", "1"}}) == "+OK\r\n");
  // The request is lost, and the link stays up.
  c.cut_off(node);
  TestCluster::send(*node.session, {{"SET", "k", "2"}});
  c.h.run_for(10 * kMillisecond);
  c.h.cut.clear();
  c.h.run_for(2 * kSecond);
  CHECK_FALSE(says(node, "forwards_wait"));
  c.wait([&] { return says(*c.nodes.back(), "forwards_wait"); }, "the warning", 2 * kSecond);
  CHECK(TestCluster::take(*node.session).empty());
}
