// Which clock a node follows, and how a range whose time is ahead comes back.
#include "server/call/cluster_wall_clock.h"

#include <catch2/catch.hpp>

#include "storage/tablet/tablet.h"
#include "test/support/test_cluster.h"

namespace cairn::test {
namespace {
constexpr int64_t kHourMs = 3'600'000;

// The first clock is that of the node.
struct HeardClocks {
  server::ClusterWallClock time;
  Instant now = kSecond;
  std::string log;

  uint64_t wall_ms(int64_t ahead_ms) const { return 1'700'000'000'000 + now / kMillisecond + ahead_ms; }
  // Returns how far the time of the node is ahead then.
  int64_t run(size_t members, const std::vector<int64_t>& ahead_ms, int seconds) {
    for (int second = 0; second < seconds; ++second) {
      now += kSecond;
      for (size_t i = 1; i < ahead_ms.size(); ++i)
        time.record_peer_time(NodeId{i}, wall_ms(ahead_ms[i]), wall_ms(ahead_ms[0]), now);
      log += time.tick(members, wall_ms(ahead_ms[0]), now).value_or("");
    }
    return static_cast<int64_t>(time.time_ms(wall_ms(ahead_ms[0]), now) - wall_ms(0));
  }
};

TEST_CASE("a node whose clock alone jumps keeps the cluster's time, and logs the difference") {
  const int64_t step = GENERATE(1, -1) * kHourMs;
  HeardClocks c;
  REQUIRE(c.run(3, {0, 0, 0}, 2) == 0);
  CHECK(c.run(3, {step, 0, 0}, 0) == 0);
  CHECK(c.run(3, {step, 0, 0}, 20) == 0);
  CHECK(c.log.contains(step > 0 ? "3600.0 s ahead of" : "3600.0 s behind"));
  CHECK(c.run(3, {step, 0}, 20) == 0);
  CHECK(c.run(3, {step}, 20) == 0);
  CHECK_FALSE(c.time.confirmed());
  CHECK(c.run(3, {0, step, 0}, 20) == 0);
  CHECK(c.log.ends_with("follows its clock again"));
}

TEST_CASE("a single node follows its clock, and so do nodes whose clocks step together") {
  const int64_t step = GENERATE(1, -1) * kHourMs;
  const size_t members = GENERATE(1U, 2U, 5U);
  HeardClocks c;
  REQUIRE(c.run(members, std::vector<int64_t>(members, 0), 2) == 0);
  CHECK(c.run(members, std::vector(members, step), members == 1 ? 0 : 1) == step);
  CHECK(c.time.confirmed());
}

TEST_CASE("a node adopts the time of the majority, but not because of a few delayed reports") {
  HeardClocks c;
  REQUIRE(c.run(3, {0, 0, 0}, 2) == 0);
  CHECK(c.run(3, {0, -9000, -9000}, 2) == 0);
  CHECK(c.run(3, {0, 0, 0}, 1) == 0);
  CHECK(c.run(3, {0, kHourMs, kHourMs}, 4) == kHourMs);
}

TEST_CASE("a node that starts with a wrong clock takes the time of the others at once") {
  CHECK(HeardClocks().run(3, {kHourMs, 0}, 1) == 0);
  CHECK(HeardClocks().run(3, {-kHourMs, 0, 0}, 1) == 0);
  CHECK(HeardClocks().run(3, {0, -kHourMs, 0}, 1) == 0);
}

TEST_CASE("one clock that is an hour ahead deletes no key, also if its node starts with it") {
  const bool restarts = GENERATE(false, true);
  TestCluster c;
  for (int i = 0; i < 20; ++i) REQUIRE(c.ask(*c.nodes[0], {"SET", std::to_string(i), "v", "EX", "600"}) == "+OK\r\n");
  HarnessNode& wrong = *c.nodes[2];
  if (restarts) c.stop(wrong);
  c.clock_of(wrong).ahead_ms = kHourMs;
  if (restarts) c.start(wrong);
  c.h.run_for(10 * kSecond);
  REQUIRE(c.led_by(wrong) > 0);
  for (int i = 0; i < 20; ++i) CHECK(c.ask(*c.nodes[0], {"GET", std::to_string(i)}) == bulk("v"));
}

TEST_CASE("after all clocks return from the future, a range's time goes back on all replicas and survives a restart") {
  const bool busy = GENERATE(false, true);
  TestCluster c;
  const RangeId range = c.range_of("k");
  for (HarnessNode* node : c.nodes) c.clock_of(*node).ahead_ms = kHourMs;
  c.h.run_for(2 * kSecond);
  REQUIRE(c.ask(*c.nodes[0], {"SET", "{k}short", "v", "PX", "500"}) == "+OK\r\n");
  for (HarnessNode* node : c.nodes) c.clock_of(*node).ahead_ms = 0;
  const auto is_ahead = [&](const HarnessNode* one) {
    return one->node->replicas().at(range)->tablet().applied().time_ms > c.clock_of(*one).wall_ms();
  };
  REQUIRE(is_ahead(c.find_leader(range)));
  for (int i = 0; i < 150; ++i) {
    if (busy) c.ask(*c.nodes[0], {"INCR", "{k}count"});
    c.h.run_for(100 * kMillisecond);
  }
  CHECK(std::ranges::none_of(c.nodes, is_ahead));

  for (HarnessNode* node : c.nodes) c.restart(*node);
  c.wait([&] { return c.find_leader(range) != nullptr && c.nodes[0]->node->ready(nullptr); }, "a leader");
  const std::string soon = std::to_string(c.clock_of(*c.nodes[0]).wall_ms() + 2000);
  REQUIRE(c.ask(*c.nodes[0], {"SET", "k", "v", "PXAT", soon}) == "+OK\r\n");
  CHECK(c.ask(*c.nodes[0], {"MGET", "k", "{k}short"}) == "*2\r\n" + bulk("v") + "$-1\r\n");
  c.h.run_for(3 * kSecond);
  CHECK(c.ask(*c.nodes[0], {"DBSIZE"}) == (busy ? ":1\r\n" : ":0\r\n"));
  CHECK(std::ranges::none_of(c.nodes, is_ahead));
}

TEST_CASE("a range's time does not go back while an expired key awaits deletion, because the key would return") {
  const bool due = GENERATE(false, true);
  TestCluster c;
  for (HarnessNode* node : c.nodes) c.clock_of(*node).ahead_ms = kHourMs;
  c.h.run_for(2 * kSecond);
  REQUIRE(c.ask(*c.nodes[0], {"SET", "k", "v", "PX", due ? "12000" : "60000"}) == "+OK\r\n");
  for (HarnessNode* node : c.nodes) c.clock_of(*node).ahead_ms = 0;
  c.h.run_for(8 * kSecond);
  server::Replica& leader = *c.find_leader(c.range_of("k"))->node->replicas().at(c.range_of("k"));
  c.h.machine.clock.advance(server::RangeClock::kGoesBackAfter);
  (void)leader.expire_due(0);
  CHECK(leader.has_unproposed() == !due);  // the write that takes the time back
  (void)leader.expire_due(10);
  c.h.run_for(15 * kSecond);
  CHECK(c.ask(*c.nodes[0], {"EXISTS", "k"}) == (due ? ":0\r\n" : ":1\r\n"));
}

}  // namespace
}  // namespace cairn::test
