// Nodes that reach only one of their two peers, and nodes that are stopped in order.
#include <catch2/catch.hpp>

#include "server/replica/replica.h"
#include "test/support/test_cluster.h"

using namespace cairn;
using namespace cairn::server;
using namespace cairn::test;

namespace {

// Keys that the node leads.
std::vector<std::string> led_keys(TestCluster& c, const HarnessNode& n, size_t count) {
  std::vector<std::string> keys;
  for (int i = 0; keys.size() < count && i < 10'000; ++i) {
    std::string key = "key" + std::to_string(i);
    if (&c.leader_of(key) == &n) keys.push_back(std::move(key));
  }
  REQUIRE(keys.size() == count);
  return keys;
}

}  // namespace

TEST_CASE("a node that is cut off from a leader runs commands there through the third node") {
  TestCluster c;
  HarnessNode &one = *c.nodes[0], &three = *c.nodes[2];
  const std::vector<std::string> keys = led_keys(c, three, 3);
  Session& client = c.client(one);
  CHECK(c.ask(client, {"SET", keys[0], "before"}) == "+OK\r\n");
  c.cut_link(one, three);
  c.h.run_for(kSecond);  // what was sent before they notice it may have been applied
  CHECK(c.ask(client, {"SET", keys[0], "during"}) == "+OK\r\n");
  CHECK(c.ask(client, {"GET", keys[0]}) == "$6\r\nduring\r\n");
  CHECK(&c.leader_of(keys[0]) == &three);

  SECTION("replies that travel in pieces too") {
    const std::string large(5u << 20, 'x');
    CHECK(c.ask(client, {"SET", keys[1], large}) == "+OK\r\n");
    client.on_input(request({"GET", keys[1]}));
    std::string got;
    REQUIRE(c.h.run_until([&] { return (got += TestCluster::take(client)).size() >= large.size() + 12; }));
    CHECK(got == "$" + std::to_string(large.size()) + "\r\n" + large + "\r\n");
  }
  SECTION("in the order in which they were sent, also when the network heals meanwhile") {
    std::string expected;
    for (int i = 0; i < 200; ++i) {
      client.on_input(request({"INCR", keys[2]}));
      expected += ":" + std::to_string(i + 1) + "\r\n";
      if (i == 100) c.h.cut.clear();
      if (i % 10 == 0) c.h.run_for(20 * kMillisecond);
    }
    std::string got;
    CHECK(c.h.run_until([&] { return (got += TestCluster::take(client)).size() >= expected.size(); }));
    CHECK(got == expected);
  }
  SECTION("and says so when the node between them goes") {
    c.cut_link(*c.nodes[1], three);
    c.cut_link(*c.nodes[1], one);
    CHECK(c.ask(client, {"SET", keys[0], "lost"}, 90 * kSecond).starts_with("-"));
  }
}

TEST_CASE("replies are relayed to a node whose heartbeats have not arrived again yet") {
  TestCluster c;
  HarnessNode &one = *c.nodes[0], &two = *c.nodes[1], &three = *c.nodes[2];
  const std::string key = led_keys(c, three, 1)[0];
  Session& client = c.client(one);
  c.cut_link(one, three);
  c.cut_one_way(one, two);
  c.h.run_for(3 * kSecond);
  // From now on the second node gets commands of the first one. Its next heartbeat is still to come.
  c.h.cut.erase({one.options.addresses.peer, two.options.addresses.peer});
  CHECK(c.ask(client, {"SET", key, "after"}) == "+OK\r\n");
}

TEST_CASE("clients that have closed their side are served while a leadership passes between healthy nodes") {
  TestCluster c;
  HarnessNode &from = *c.nodes[0], &to = *c.nodes[1];
  const std::string key = led_keys(c, from, 1)[0];
  const RangeId range = from.node->directory().range_map().locate({{}, sharding::key_slot(key)}).value();
  c.h.frame_delay = 3 * kMillisecond;
  from.node->data_plane().transfer_leadership(*from.node->replicas().at(range), to.node->identity().node);
  std::vector<Session*> clients;
  bool has_passed = false;
  for (int moment = 0; moment < 100 && !has_passed; ++moment) {
    for (HarnessNode* node : c.nodes) {
      Session* client = clients.emplace_back(&c.client(*node));
      client->on_input(request({"INCR", key}));
      client->on_client_end(/*gave_up=*/false);
    }
    c.h.run_for(kMillisecond);
    has_passed = to.node->replicas().at(range)->leads();
  }
  REQUIRE(has_passed);
  c.h.run_for(kSecond);
  for (Session* client : clients) CHECK_THAT(TestCluster::take(*client), Catch::StartsWith(":"));
}

TEST_CASE("a stopping node hands its leaderships to both other nodes, and gets none back") {
  TestCluster c;
  HarnessNode& one = *c.nodes[0];
  const std::vector<std::string> keys = led_keys(c, one, 2);
  Session& client = c.client(one);
  CHECK(c.ask(client, {"SET", keys[0], "a"}) == "+OK\r\n");
  const size_t led = c.led_by(one), before[] = {c.led_by(*c.nodes[1]), c.led_by(*c.nodes[2])};
  REQUIRE(led >= 2);
  bool drained = false;
  one.node->drain(5 * kSecond, [&] { drained = true; });
  REQUIRE(c.h.run_until([&] { return drained; }));
  for (int i = 0; i < 100; ++i) {
    c.h.run_for(50 * kMillisecond);
    REQUIRE(c.led_by(one) == 0);
  }
  CHECK(c.led_by(*c.nodes[1]) > before[0]);
  CHECK(c.led_by(*c.nodes[2]) > before[1]);
  CHECK(c.ask(client, {"GET", keys[0]}) == "$1\r\na\r\n");

  bool left = false;
  one.node->leave(5 * kSecond, [&] { left = true; });
  CHECK(c.h.run_until([&] { return left; }, kSecond));
  // Nobody sends it anything: it can go without an answer being lost.
  Session& other = c.client(*c.nodes[1]);
  const uint64_t forwarded = c.nodes[1]->node->data_plane().range_router().forwarding().metrics().refused.get();
  for (const std::string& key : keys) CHECK(c.ask(other, {"SET", key, "b"}) == "+OK\r\n");
  CHECK(c.nodes[1]->node->data_plane().range_router().forwarding().metrics().refused.get() == forwarded);
}

TEST_CASE("five nodes in a ring, each of which reaches only its neighbours, serve every range that has a leader") {
  constexpr uint32_t kNodes = 5;
  constexpr uint32_t kRanges = 10;
  // With the steps 1 and 2, each link is cut once.
  const size_t step = GENERATE(size_t{1}, size_t{2});
  TestCluster c({.nodes = kNodes}, [](size_t, NodeOptions& options) { options.ranges = kRanges; });
  std::map<RangeId, std::string> keys;
  for (int i = 0; keys.size() < kRanges; ++i) keys.try_emplace(c.range_of(std::to_string(i)), std::to_string(i));
  for (size_t i = 0; i < kNodes; ++i) c.cut_link(*c.nodes[i], *c.nodes[(i + step) % kNodes]);
  c.h.run_for(10 * kSecond);
  for (const auto& [range, key] : keys) {
    REQUIRE(c.find_leader(range) != nullptr);
    int count = 0;
    for (HarnessNode* node : c.nodes) {
      INFO("range " << range.value << " through " << node->options.data_dir);
      REQUIRE(c.ask(*node, {"INCR", key}) == ":" + std::to_string(++count) + "\r\n");
    }
  }
}
