// The size limit of a keyspace in whole nodes.
#include <catch2/catch.hpp>

#include "test/support/quiet_range.h"

namespace cairn::server {
namespace {

struct LimitedKeyspace : test::QuietRange {
  LimitedKeyspace()
      : QuietRange([](size_t /*node*/, NodeOptions& options) {
          options.ranges = 1;
          options.balance = false;
        }) {}
};

TEST_CASE_METHOD(LimitedKeyspace, "a split evicts no key from a keyspace that is below its limit") {
  constexpr int kKeys = 80;
  Session& session = client(*nodes[GENERATE(0U, 1U, 2U)]);
  REQUIRE(ask(session, {"CONFIG", "SET", "maxmemory", "1mb", "maxmemory-policy", "allkeys-lru"}) == "+OK\r\n");
  const auto write = [&](int key) {
    REQUIRE(ask(session, {"SET", "k" + std::to_string(key), std::string(10'000, 'x')}) == "+OK\r\n");
  };
  for (int key = 0; key < kKeys; ++key) write(key);
  for (const uint32_t slot : {8192U, 4096U, 2048U}) {
    h.run_for(2 * kSecond);
    order({.kind = Request::Kind::kSplit, .range = range, .slot = slot});
    for (int key = 0; key < kKeys; ++key) {
      write(key);
      h.run_for(5 * kMillisecond);
    }
  }
  CHECK(nodes[0]->node->directory().range_map().spans({}).size() == 4);
  CHECK(ask(session, {"DBSIZE"}) == ":80\r\n");
  for (test::HarnessNode* node : nodes)
    CHECK_THAT(last_reply(client(*node), {{"INFO", "stats"}}), Catch::Contains("evicted_keys:0\r\n"));
}

}  // namespace
}  // namespace cairn::server
