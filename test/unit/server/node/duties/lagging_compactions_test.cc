// Nodes whose compactions do not keep up with their writes.
#include <catch2/catch.hpp>

#include "server/node/duties/compaction_gauge.h"
#include "server/replica/replica.h"
#include "test/support/starved_background.h"
#include "test/support/test_cluster.h"

namespace cairn::server {
namespace {

// Three nodes with one range. The client is at the last node.
class NodesWithRuns : test::TestCluster {
 public:
  NodesWithRuns() : TestCluster({.nodes = 0, .founders = 3}) {
    for (test::StarvedBackground& background : backgrounds_) {
      h.background = &background;
      add_node([](NodeOptions& options) {
        options.ranges = 1;
        options.log.first_segment_bytes = options.log.segment_bytes = 8 << 20;  // A starved node gets no second one.
      });
    }
    REQUIRE(h.run_until([&] { return nodes[0]->node->cluster_ready(nullptr); }));
    h.run_for(4 * kSecond);
    for (test::HarnessNode* one : nodes) {
      NodeAdmin& admin = one->node->admin();  // The daemon's admin service collects the facts for the health reports.
      admin.set_reported_node_facts({.version = {}, .load = LoadFacts(), .disk = admin.disk_facts()});
    }
  }
  ~NodesWithRuns() {
    for (test::StarvedBackground& background : backgrounds_) background.release();
    stop_all();
    h.machine.settle();
  }
  NodesWithRuns(const NodesWithRuns&) = delete;
  NodesWithRuns& operator=(const NodesWithRuns&) = delete;

  // The first `ill` nodes compact no more, and all nodes flush so many times.
  void pile_up(size_t ill, uint64_t runs) {
    for (size_t node = 0; node < ill; ++node) backgrounds_.at(node).starve();
    for (uint64_t run = 0; run < runs; ++run) {
      nodes[2]->session->on_input(test::request({"SET", "k", "v"}));
      h.run_for(200 * kMillisecond);
      REQUIRE(nodes[2]->take() == "+OK\r\n");
      for (test::HarnessNode* one : nodes) one->node->replicas().at({1})->tablet().flush();
    }
    h.run_for(2 * kSecond);
  }
  void compact_for(Duration time) {
    for (test::StarvedBackground& background : backgrounds_) background.release();
    h.run_for(time);
  }
  void check_every_status_blames(size_t count) const {
    for (const test::HarnessNode* one : nodes) {
      const std::vector<HealthMessage>& messages = one->node->health().summary().messages;
      REQUIRE(messages.size() == std::min<size_t>(count, 1));
      if (count == 0) continue;
      CHECK(messages.front().name == "compactions_lag");
      CHECK(messages.front().nodes.size() == count);
      CHECK_THAT(messages.front().text, Catch::Contains("one:6379"));
    }
  }

 private:
  std::array<test::StarvedBackground, 3> backgrounds_{test::StarvedBackground(h.machine.background),
                                                      test::StarvedBackground(h.machine.background),
                                                      test::StarvedBackground(h.machine.background)};
};

}  // namespace

TEST_CASE("every status names the nodes whose compactions lag, until they have caught up") {
  NodesWithRuns cluster;
  for (const size_t ill : {1U, 3U}) {
    cluster.pile_up(ill, 55);
    cluster.check_every_status_blames(0);
    cluster.pile_up(ill, 25);
    cluster.check_every_status_blames(ill);
    cluster.compact_for(CompactionGauge::kWellAfter / 2);
    cluster.check_every_status_blames(ill);
    cluster.compact_for(CompactionGauge::kWellAfter);
    cluster.check_every_status_blames(0);
  }
}

}  // namespace cairn::server
