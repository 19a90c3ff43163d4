#include "server/admin/cluster_history.h"

#include <catch2/catch.hpp>

namespace cairn::server {
namespace {

// Two nodes whose counters grow evenly: node 1 has 100 fast reads a second, and node 2 has 10 slow ones.
struct TwoReporters {
  static constexpr size_t kFastBucket = 7, kSlowBucket = 14;  // They end at 128 microseconds and at 16 ms.
  ClusterHistory history;
  Instant now = 0;
  std::map<NodeId, std::optional<NodeFacts>> members{{NodeId{1}, started(1)}, {NodeId{2}, started(1)}};

  static NodeFacts started(uint64_t incarnation) {
    NodeFacts facts;
    facts.memory_bytes = 1000;
    facts.load = LoadFacts{.incarnation = incarnation, .reads = std::vector<uint64_t>(kSlowBucket + 1)};
    return facts;
  }
  void work(uint64_t node) {
    LoadFacts& load = *members.at({node})->load;
    const uint64_t commands = node == 1 ? 200 : 20;
    load.uptime_ms += 2000;
    load.busy_us += node * 500'000;
    load.commands += commands;
    load.reads[node == 1 ? kFastBucket : kSlowBucket] += commands;
  }
  const ClusterHistory::Point* look(size_t times, const std::vector<uint64_t>& working = {1, 2}) {
    for (; times > 0; --times) {
      for (const uint64_t node : working) work(node);
      history.record_load_sample(now += ClusterHistory::kLookPeriod, members);
    }
    return history.latest_point();
  }
};

}  // namespace

TEST_CASE("the history adds the rates of the nodes, and takes quantiles of all their commands") {
  TwoReporters cluster;
  const ClusterHistory::Point& point = *cluster.look(3);
  CHECK(point.missing.empty());
  CHECK(point.cluster.commands_per_s == Approx(110));
  CHECK(point.cluster.busy_share == Approx(0.5));
  CHECK(point.cluster.memory_bytes == 2000);
  CHECK(point.cluster.reads->p50_s < 128e-6);
  CHECK(point.cluster.reads->p99_s > 8e-3);
  CHECK_FALSE(point.cluster.writes);
  CHECK(point.nodes.at(0).second.reads->p99_s < 128e-6);
}

TEST_CASE("the history names a node that is unreachable or silent, and leaves its figures out") {
  TwoReporters cluster;
  cluster.look(10);
  SECTION("unreachable") {
    cluster.members[{2}].reset();
    cluster.look(1, {1});
  }
  SECTION("silent") {
    CHECK(cluster.look(2, {1})->missing.empty());
    cluster.look(1, {1});
  }
  CHECK(cluster.history.latest_point()->missing == std::vector{NodeId{2}});
  CHECK(cluster.history.latest_point()->cluster.commands_per_s == Approx(100));

  cluster.members[{2}] = TwoReporters::started(2);
  CHECK(cluster.look(1)->missing.empty());
  CHECK(cluster.history.latest_point()->cluster.commands_per_s == Approx(110));
  const auto hour = cluster.history.points(1);
  REQUIRE(hour.size() == 2);
  CHECK(hour[0].missing.empty());
  CHECK(hour[1].missing == std::vector{NodeId{2}});
}

TEST_CASE("the history gives a node that has just joined the time for its first report") {
  TwoReporters cluster;
  cluster.look(10);
  cluster.members[{3}] = NodeFacts();
  CHECK(cluster.look(3)->missing.empty());
  CHECK(cluster.look(1)->missing == std::vector{NodeId{3}});
}

TEST_CASE("the history waits longer for a node of a cluster whose idle nodes report rarely") {
  TwoReporters cluster;
  cluster.look(10);
  const auto missing_after_silence = [&](int looks) {
    for (; looks > 0; --looks)
      cluster.history.record_load_sample(cluster.now += ClusterHistory::kLookPeriod, cluster.members, 11 * kSecond);
    return cluster.history.latest_point()->missing.size();
  };
  CHECK(missing_after_silence(7) == 0);
  CHECK(missing_after_silence(1) == 2);
}

TEST_CASE("the history shows no spike for counters that it first sees late, or that are reset") {
  TwoReporters cluster;
  for (int i = 0; i < 1000; ++i) cluster.work(2);
  cluster.members[{2}]->load->commands += 1'000'000;
  CHECK(cluster.look(1) == nullptr);
  CHECK(cluster.look(1)->cluster.commands_per_s == Approx(110));
  cluster.members[{2}]->load->commands = 0;
  CHECK(cluster.look(1)->cluster.commands_per_s == Approx(110));
}

TEST_CASE("each span of the history covers its time with a bounded number of points") {
  TwoReporters cluster;
  cluster.look(50'001);
  const std::array<Duration, 3> covered{300 * kSecond, 3600 * kSecond, 86'400 * kSecond};
  for (size_t span = 0; span < covered.size(); ++span) {
    const auto points = cluster.history.points(span);
    const Duration step = ClusterHistory::kSpans.at(span).looks_of_point * ClusterHistory::kLookPeriod;
    CHECK(points.size() <= 181);
    CHECK(points.back().at == cluster.now);
    CHECK(points.front().at - step <= cluster.now - covered.at(span));
    CHECK(points.front().cluster.commands_per_s == Approx(110));
  }
}

}  // namespace cairn::server
