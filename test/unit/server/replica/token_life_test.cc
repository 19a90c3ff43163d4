// The life of idempotency tokens on whole nodes, through outages and compactions.
#include <catch2/catch.hpp>

#include "server/commands/once.h"
#include "storage/tablet/tablet.h"
#include "test/support/test_cluster.h"

namespace cairn::test {
namespace {
constexpr int64_t kTokenTestDayMs = server::kTokenLifeMs;

struct PayingCluster : TestCluster {
  PayingCluster() : TestCluster([](size_t /*index*/, server::NodeOptions& options) { options.ranges = 1; }) {}

  std::string pay() { return ask(*nodes[0], {"CAIRN.ONCE", "payment", "INCRBY", "paid", "10"}); }
  void write_another_key() { REQUIRE(ask(*nodes[0], {"INCR", "{paid}other"}).starts_with(':')); }
  void stay_down_for(int64_t ms) {
    stop_all();
    for (HarnessNode* node : nodes) clock_of(*node).ahead_ms += ms;
    for (HarnessNode* node : nodes) start(*node);
    wait_until_ready();
    h.run_for(3 * kSecond);
  }
  void serve_for(int64_t ms) {
    constexpr int64_t kStepMs = sharding::Downtime::kPauseMsMin * 3 / 4;
    for (int64_t served_ms = 0; served_ms < ms; served_ms += kStepMs) {
      stay_down_for(kStepMs);  // A running node would follow its clock only after some seconds.
      write_another_key();
    }
  }
  void compact_everywhere() {
    h.run_for(kSecond);
    for (HarnessNode* node : nodes) {
      bool is_done = false;
      node->node->replicas().at(range_of("paid"))->tablet().compact([&](const Result<void>& result) {
        is_done = result.has_value();
      });
      wait([&] { return is_done; }, "a compaction");
    }
  }
};
}  // namespace

TEST_CASE_METHOD(PayingCluster, "a token outlives an outage of a week, restarts, a split and a merge",
                 "[outage-expires-tokens]") {
  REQUIRE(pay() == ":10\r\n");
  stay_down_for(7 * kTokenTestDayMs);
  write_another_key();
  compact_everywhere();
  const auto count_ranges = [&] { return first_running().directory().range_map().spans({}).size(); };
  const RangeId first = range_of("paid");
  REQUIRE(!submit({.kind = server::Request::Kind::kSplit, .range = first, .slot = 1}).starts_with('-'));
  wait([&] { return count_ranges() == 2; }, "the split");
  stay_down_for(0);
  write_another_key();
  compact_everywhere();
  REQUIRE(!submit({.kind = server::Request::Kind::kMerge, .range = first}).starts_with('-'));
  wait([&] { return count_ranges() == 1; }, "the merge");
  write_another_key();
  compact_everywhere();
  CHECK(ask(*nodes[0], {"CAIRN.SETTLE", "paid", "payment"}) == ":10\r\n");
  CHECK(pay() == ":10\r\n");
}

TEST_CASE_METHOD(PayingCluster, "an idle range drops a large reply after half an hour, and keeps its token") {
  const std::string job(2000, 'j');
  REQUIRE(ask(*nodes[0], {"RPUSH", "paid", job, "next"}) == ":2\r\n");
  const auto take_job = [&] { return ask(*nodes[0], {"CAIRN.ONCE", "job", "LPOP", "paid"}); };
  REQUIRE(take_job() == bulk(job));
  compact_everywhere();
  CHECK(take_job() == bulk(job));
  h.run_for(33 * 60 * kSecond);
  write_another_key();
  compact_everywhere();
  CHECK_THAT(take_job(), Catch::StartsWith("-ERR the command of this token has run"));
  CHECK(ask(*nodes[0], {"LLEN", "paid"}) == ":1\r\n");
}

TEST_CASE_METHOD(PayingCluster, "a token is dropped after a day of service") {
  REQUIRE(pay() == ":10\r\n");
  stay_down_for(kTokenTestDayMs / 2);
  serve_for(kTokenTestDayMs + kTokenTestDayMs / 12);
  compact_everywhere();
  CHECK(pay() == ":20\r\n");
}

}  // namespace cairn::test
