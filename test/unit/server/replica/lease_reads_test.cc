// Reads on a leader whose virtual machine was paused by its host.
#include <catch2/catch.hpp>

#include "base/clock_jump_detector.h"
#include "server/session/hub.h"
#include "test/support/test_cluster.h"

namespace cairn::test {
namespace {

uint64_t reads_by_lease(const HarnessNode& node) {
  return node.node->data_plane().counters().replica.reads_by_lease.get();
}

TEST_CASE("only a change of the distance between the two clocks counts as a jump") {
  constexpr uint64_t kWallMs = 1'700'000'000'000;
  ClockJumpDetector detector;
  detector.record(kWallMs, kSecond);
  detector.record(kWallMs + 3'600'005, 3601 * kSecond);
  CHECK(detector.leases_void_until(kSecond) == 0);
  const int64_t jump_ms = GENERATE(-2000, -11, 11, 2000);
  detector.record(kWallMs + 3'601'005 + static_cast<uint64_t>(jump_ms), 3602 * kSecond);
  CHECK(detector.leases_void_until(kSecond) == 3603 * kSecond);
  detector.record(kWallMs + 3'602'005 + static_cast<uint64_t>(jump_ms), 3603 * kSecond);
  CHECK(detector.leases_void_until(kSecond) == 3603 * kSecond);
}

TEST_CASE("a leader answers no read by its lease after its wall clock has jumped") {
  TestCluster cluster([](size_t, server::NodeOptions& options) { options.failures.lease_reads = true; });
  HarnessNode& leader = cluster.leader_of("key");
  REQUIRE(cluster.ask(leader, {"SET", "key", "old"}) == "+OK\r\n");
  const uint64_t before = reads_by_lease(leader);
  REQUIRE(cluster.ask(leader, {"GET", "key"}) == "$3\r\nold\r\n");
  REQUIRE(reads_by_lease(leader) == before + 1);

  cluster.clock_of(leader).ahead_ms += 1000;
  leader.session->on_input(request({"GET", "key"}));
  CHECK(leader.take().empty());
  CHECK(cluster.receive(*leader.session) == "$3\r\nold\r\n");
  CHECK(reads_by_lease(leader) == before + 1);

  cluster.h.run_for(500 * kMillisecond);
  leader.session->on_input(request({"GET", "key"}));
  CHECK(leader.take() == "$3\r\nold\r\n");
}

TEST_CASE("a jump of the wall clock ends the lease on users and functions") {
  using Currency = server::ClusterWideValues::Currency;
  TestCluster cluster;
  HarnessNode& node = *cluster.nodes[1];
  server::ClusterWideValues& shared = *node.node->data_plane().router().hub().shared;
  cluster.wait([&] { return shared.check_freshness_and_renew_lease() == Currency::kCurrent; }, "a lease");
  cluster.h.run_for(10 * kMillisecond);
  cluster.clock_of(node).ahead_ms += 1000;
  node.session->on_input(request({"PING"}));
  CHECK(shared.check_freshness_and_renew_lease() == Currency::kAsking);
  cluster.wait([&] { return shared.check_freshness_and_renew_lease() == Currency::kCurrent; }, "a new lease",
               100 * kMillisecond);
}

TEST_CASE("by default, a leader that is cut off answers no read") {
  TestCluster cluster;
  HarnessNode& leader = cluster.leader_of("key");
  REQUIRE(cluster.ask(leader, {"SET", "key", "old"}) == "+OK\r\n");
  CHECK(cluster.ask(leader, {"GET", "key"}) == "$3\r\nold\r\n");
  CHECK(reads_by_lease(leader) == 0);
  for (const HarnessNode* other : cluster.nodes) cluster.cut_one_way(leader, *other);
  CHECK(cluster.ask(leader, {"GET", "key"}, 50 * kMillisecond).empty());
}

TEST_CASE("the sole replica of a range answers a read at once") {
  TestCluster cluster({.nodes = 1});
  HarnessNode& node = *cluster.nodes[0];
  REQUIRE(cluster.ask(node, {"SET", "key", "1"}) == "+OK\r\n");
  node.session->on_input(request({"GET", "key"}));
  CHECK(node.take() == "$1\r\n1\r\n");
}

}  // namespace
}  // namespace cairn::test
