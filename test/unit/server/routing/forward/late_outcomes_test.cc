// A write in doubt gets its true reply after a long outage, and after its receipt has left the log.
#include <catch2/catch.hpp>

#include "storage/tablet/tablet.h"
#include "test/support/test_cluster.h"

namespace cairn::server {
namespace {

void flush_all_tablets(test::HarnessNode& node) {
  for (const auto& [range, replica] : node.node->replicas()) replica->tablet().flush();
}

TEST_CASE("64 counters stay exact while two of three nodes are away for 20 s") {
  test::TestCluster cluster;
  test::HarnessNode& survivor = *cluster.nodes[GENERATE(0U, 1U, 2U)];
  struct Counter {
    Session* session = nullptr;
    std::string key;
    int count = 0;
    bool waits = false;
  };
  std::vector<Counter> counters;
  for (int i = 0; i < 64; ++i) counters.push_back({&cluster.client(survivor), "counter" + std::to_string(i)});
  const auto count_for = [&](Duration time, Duration pause, bool sends) {
    for (Duration passed = 0; passed < time; passed += pause) {
      for (Counter& counter : counters) {
        const std::string reply = cluster.take(*counter.session);
        if (!reply.empty() && !reply.starts_with("-CLUSTERDOWN"))
          REQUIRE(reply == ":" + std::to_string(++counter.count) + "\r\n");
        counter.waits = counter.waits && reply.empty();
        if (sends && !std::exchange(counter.waits, true)) cluster.send(*counter.session, {{"INCR", counter.key}});
      }
      cluster.h.run_for(pause);
    }
  };
  count_for(20 * kMillisecond, kMillisecond, true);
  count_for(1, 1, true);
  for (int steps = GENERATE(0, 10, 40); steps > 0; --steps) cluster.h.step();
  for (test::HarnessNode* node : cluster.nodes) {
    if (node != &survivor) cluster.stop(*node);
  }
  count_for(20 * kSecond, 100 * kMillisecond, true);
  for (test::HarnessNode* node : cluster.nodes) {
    if (node != &survivor) cluster.start(*node);
  }
  count_for(8 * kSecond, 100 * kMillisecond, false);
  CHECK(survivor.node->data_plane().range_router().forwarding().metrics().doubted.get() > 0);
  for (const Counter& counter : counters) {
    CHECK_FALSE(counter.waits);
    CHECK(cluster.ask(survivor, {"GET", counter.key}) == test::bulk(std::to_string(counter.count)));
  }
}

// The client's node has joined late, and has no replica of `default`. So the ranges can change while it is cut off.
struct AbsentOrigin : test::TestCluster {
  AbsentOrigin() : TestCluster([](size_t /*index*/, NodeOptions& options) { options.balance = false; }) {
    add_node();
    add_node();
    wait_until_ready();
    h.run_for(kSecond);
    REQUIRE_FALSE(origin().node->replicas().contains(range));
    REQUIRE(ask(client(origin()), {"SET", "{b}warm", "1"}) == "+OK\r\n");
  }
  test::HarnessNode& origin() { return *nodes[3]; }
  test::HarnessNode& spare() { return *nodes[4]; }
  // The command reaches the leader only if `arrives`, and its reply never comes back.
  Session& send_and_lose(const Words& command, bool arrives) {
    Session& session = client(origin());
    for (test::HarnessNode* node : nodes) arrives ? cut_one_way(*node, origin()) : cut_link(*node, origin());
    send(session, {command});
    h.run_for(20 * kMillisecond);
    cut_off(origin());
    return session;
  }
  void restart_replicas() {
    for (size_t i = 0; i < 3; ++i) flush_all_tablets(*nodes[i]);
    h.run_for(kSecond);
    for (size_t i = 0; i < 3; ++i) restart(*nodes[i]);
  }
  void lead_from_a_snapshot() {
    const NodeId to = spare().node->identity().node;
    order({.kind = Request::Kind::kMove, .range = range, .node = to, .from = leader_of("b").node->identity().node});
    if (find_leader(range) != &spare()) order({.kind = Request::Kind::kTransfer, .range = range, .node = to});
    REQUIRE(find_leader(range) == &spare());
  }
  void merge() {
    const RangeId before = range_of("b");
    order({.kind = Request::Kind::kMerge, .range = before});
    REQUIRE(range_of("b") != before);
  }
  void order(const Request& wanted) {
    REQUIRE_THAT(submit(wanted), Catch::StartsWith("+"));
    h.run_for(4 * kSecond);
  }

  const RangeId range = range_of("b");
};

TEST_CASE_METHOD(AbsentOrigin, "a receipt outlives restarts, snapshots and merges") {
  const bool arrives = GENERATE(true, false);
  const std::string event = GENERATE("restart", "snapshot", "merge", "two merges, a split and a restart");
  CAPTURE(arrives, event);
  Session& session = send_and_lose({"INCR", "b"}, arrives);
  REQUIRE(ask(*nodes[0], {"INCRBY", "b", "10"}) == (arrives ? ":11\r\n" : ":10\r\n"));
  if (event == "snapshot") lead_from_a_snapshot();
  if (event.contains("merge")) merge();
  if (event.contains("split")) {
    merge();
    order({.kind = Request::Kind::kSplit, .range = range_of("b"), .slot = sharding::key_slot("b")});
  }
  if (event.contains("restart")) restart_replicas();
  h.run_for(6 * kSecond);
  REQUIRE(take(session).empty());
  h.cut.clear();
  CHECK(receive(session) == (arrives ? ":1\r\n" : ":11\r\n"));
  CHECK(ask(session, {"GET", "b"}) == test::bulk("11"));
}

TEST_CASE_METHOD(AbsentOrigin, "a blocking pop gets the element that it took before an outage") {
  REQUIRE(ask(client(origin()), {"BLPOP", "{b}other", "0.01"}) == "*-1\r\n");
  REQUIRE(ask(*nodes[0], {"RPUSH", "b", "first", "second"}) == ":2\r\n");
  Session& worker = send_and_lose({"BLPOP", "b", "0"}, true);
  REQUIRE(ask(*nodes[0], {"LLEN", "b"}) == ":1\r\n");
  restart_replicas();
  h.run_for(20 * kSecond);
  h.cut.clear();
  CHECK(receive(worker) == test::request({"b", "first"}));
  CHECK(ask(worker, {"LLEN", "b"}) == ":1\r\n");
}

TEST_CASE_METHOD(AbsentOrigin, "only a write in doubt waits for its outcome, and only for a connected client") {
  Session &patient = send_and_lose({"INCR", "b"}, true), &leaving = client(origin());
  send(leaving, {{"INCR", "b"}});
  h.run_for(2 * kSecond);
  const Duration wait_for_leader = origin().options.wait_for_leader;
  CHECK_THAT(ask(client(origin()), {"INCR", "b"}, wait_for_leader + kSecond), Catch::StartsWith("-CLUSTERDOWN"));
  CHECK(take(leaving).empty());
  leaving.on_client_end(/*gave_up=*/false);
  CHECK_THAT(receive(leaving, wait_for_leader + kSecond), Catch::StartsWith("-INDETERMINATE"));
  CHECK(receive(patient, 40 * kSecond).empty());
  CHECK_THAT(receive(patient, 20 * kSecond), Catch::StartsWith("-INDETERMINATE"));
}

}  // namespace
}  // namespace cairn::server
