// Consumers that block on a stream, in a cluster.
#include <catch2/catch.hpp>

#include "test/support/test_cluster.h"

namespace cairn::server {
namespace {

TEST_CASE("blocking polls keep their consumer listed, with few log entries") {
  test::TestCluster c;
  Session& client = c.client(*c.nodes[0]);
  c.ask(client, {"XGROUP", "CREATE", "a", "g", "0", "MKSTREAM"});
  const RangeId range = c.nodes[0]->node->directory().range_map().locate({{}, sharding::key_slot("a")}).value();
  const auto applied = [&] { return c.leader_of("a").node->replicas().at(range)->applied().value; };
  for (test::HarnessNode* node : c.nodes) {
    Session& consumer = c.client(*node);
    const uint64_t before = applied();
    for (int poll = 0; poll < 50; ++poll)
      REQUIRE(c.ask(consumer, {"XREADGROUP", "GROUP", "g", "c", "BLOCK", "100", "STREAMS", "a", ">"}) == "*-1\r\n");
    CHECK(applied() - before <= 4);
    const std::string info = c.ask(client, {"XINFO", "CONSUMERS", "a", "g"}), idle = "idle\r\n:";
    REQUIRE(info.contains(idle));
    CHECK(std::stoi(info.substr(info.find(idle) + idle.size())) < 3300);
  }
}

TEST_CASE("a blocked consumer that closes its connection is told that it may still be listed") {
  test::TestCluster c;
  Session &client = c.client(*c.nodes[0]), &consumer = c.client(*c.nodes[1]);
  c.ask(client, {"XGROUP", "CREATE", "a", "g", "0", "MKSTREAM"});
  REQUIRE(c.ask(consumer, {"XREADGROUP", "GROUP", "g", "worker", "BLOCK", "0", "STREAMS", "a", ">"}, kSecond).empty());
  consumer.on_client_end();
  c.h.run_for(kSecond);
  CHECK_THAT(consumer.output().take(), Catch::EndsWith("its consumer may have been created\r\n"));
  CHECK(consumer.wants_close());
  CHECK(c.ask(client, {"XINFO", "CONSUMERS", "a", "g"}).contains("worker"));
}

TEST_CASE("a consumer of two ranges that closes during a retry is told that it may still be listed") {
  test::TestCluster c;
  Session& client = c.client(*c.nodes[0]);
  for (const char* key : {"a", "b"}) c.ask(client, {"XGROUP", "CREATE", key, "g", "0", "MKSTREAM"});
  // This wakes the consumer, but leaves it nothing to read.
  const char* wake = "redis.call('xadd', 'a', '*', 'f', 'v') redis.call('xgroup', 'setid', 'a', 'g', '$') return 1";
  for (int step = 0; step < 30; ++step) {
    CAPTURE(step);
    Session& consumer = c.client(*c.nodes[1]);
    REQUIRE(c.ask(consumer, {"XREADGROUP", "GROUP", "g", "w", "BLOCK", "0", "STREAMS", "a", "b", ">", ">"}, kSecond)
                .empty());
    REQUIRE(c.ask(client, {"EVAL", wake, "1", "a"}) == ":1\r\n");
    c.h.run_for(step * kMillisecond / 5);
    consumer.on_client_end();
    c.h.run_for(kSecond);
    CHECK_THAT(consumer.output().take(), Catch::EndsWith("its consumer may have been created\r\n"));
  }
}

TEST_CASE("a blocked CLAIM is served when an entry becomes idle, even behind a consumer that does not claim") {
  const bool across_ranges = GENERATE(false, true);
  const std::string pending = GENERATE("1", "5000");  // So many are examined in the background.
  CAPTURE(across_ranges, pending);
  test::TestCluster c;
  Session &plain = c.client(*c.nodes[0]), &claiming = c.client(*c.nodes[1]);
  const std::string other = across_ranges ? "b" : "{a}b";
  for (const std::string& key : {std::string("a"), other})
    c.ask(plain, {"XGROUP", "CREATE", key, "g", "0", "MKSTREAM"});
  REQUIRE(c.ask(plain, {"EVAL",
                        "for i = 1, ARGV[1] do redis.call('xadd', 'a', i, 'f', 'v') end "
                        "redis.call('xreadgroup', 'group', 'g', 'dead', 'streams', 'a', '>') return 1",
                        "1", "a", pending}) == ":1\r\n");
  CHECK(c.ask(plain, {"XREADGROUP", "GROUP", "g", "plain", "BLOCK", "0", "STREAMS", "a", ">"}, 50 * kMillisecond)
            .empty());
  const auto claim = [&](const char* timeout) {
    return c.ask(claiming,
                 {"XREADGROUP", "GROUP", "g", "c", "COUNT", "1", "CLAIM", "1500", "BLOCK", timeout, "STREAMS", "a",
                  other, ">", ">"},
                 800 * kMillisecond);
  };
  CHECK(claim("200") == "*-1\r\n");
  CHECK(claim("0").empty());
  c.h.run_for(kSecond);
  CHECK(test::TestCluster::take(claiming).contains("*1\r\n*4\r\n" + test::bulk("1-0")));
  CHECK(test::TestCluster::take(plain).empty());
}

}  // namespace
}  // namespace cairn::server
