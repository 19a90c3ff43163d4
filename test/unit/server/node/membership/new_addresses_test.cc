// Nodes that are restarted at other addresses, and peers that learn of it late.
#include <catch2/catch.hpp>

#include "test/support/test_cluster.h"

namespace cairn::server {
namespace {

// The data directories are one, two and three.
struct MovingNodes : test::TestCluster {
  test::HarnessNode& start(const std::string& directory, const std::string& host, std::vector<std::string> join = {}) {
    NodeOptions options = test::NodeHarness::options(host);
    options.data_dir = directory;
    options.join = std::move(join);
    return h.start(options);
  }
  // Their rows are on disk, so a node has them when it starts again, before it hears of a leader.
  MovingNodes() {
    size_t flushed = 0;
    for (const test::HarnessNode* node : nodes) node->node->flush_all(10 * kSecond, [&] { ++flushed; });
    REQUIRE(h.run_until([&] { return flushed == nodes.size(); }));
  }
  void let_lead(const test::HarnessNode& node) {
    for (auto& [address, other] : h.nodes) {
      if (&other != &node && other.node->data_plane().leads_system())
        other.node->data_plane().system_replica()->step(consensus::Transfer{node.node->identity().node});
    }
    h.run_for(kSecond);
    REQUIRE(node.node->data_plane().leads_system());
  }
  bool all_know_each_other() {
    return h.run_until([&] {
      const auto is_right = [&](const PeerView& peer) {
        const auto there = h.nodes.find(peer.record.addresses.peer);
        return peer.reachable && there != h.nodes.end() && there->second.node->identity().node == peer.record.id;
      };
      return std::ranges::all_of(h.nodes, [&](const auto& entry) {
        const std::vector<PeerView> peers = entry.second.node->peers();
        return peers.size() == 3 && std::ranges::all_of(peers, is_right);
      });
    });
  }
  std::string peers_file(const std::string& directory) {
    return storage::read_file(h.fs, directory + "/PEERS").value_or("");
  }
};

TEST_CASE_METHOD(MovingNodes, "a node that was down finds the leader of the system range at its new address") {
  h.stop("two:7379");
  h.stop("three:7379");
  test::HarnessNode& moved = start("three", "moved");
  h.run_for(5 * kSecond);
  let_lead(moved);
  start("two", "two");
  CHECK(all_know_each_other());
}

TEST_CASE_METHOD(MovingNodes,
                 "after all addresses have changed, the last node finds a leader that --join does not name") {
  for (const char* address : {"one:7379", "two:7379", "three:7379"}) h.stop(address);
  start("one", "x1");
  test::HarnessNode& third = start("three", "x3", {"x1:7379"});
  h.run_for(5 * kSecond);
  let_lead(third);
  start("two", "x2", {"x1:7379"});
  CHECK(all_know_each_other());
}

TEST_CASE_METHOD(MovingNodes, "peers learn the new address of a node that has moved, also over a slow link") {
  h.stop("three:7379");
  h.call_delay = 1500 * kMillisecond;
  start("three", "moved");
  h.run_for(20 * kSecond);
  CHECK_THAT(peers_file("one"), Catch::Contains("moved:7379"));
  CHECK_THAT(peers_file("two"), Catch::Contains("moved:7379"));
  CHECK(all_know_each_other());
}

TEST_CASE_METHOD(MovingNodes, "an outdated directory row does not replace the address at which a peer answers") {
  h.stop("two:7379");
  h.stop("three:7379");
  start("three", "moved");
  h.run_for(5 * kSecond);
  h.only_heartbeats_to = "two:7379";  // it gets no newer rows
  const test::HarnessNode& late = start("two", "two");
  h.run_for(5 * kSecond);
  REQUIRE(late.node->directory().nodes().at(h.nodes.at("moved:7379").node->identity().node).addresses.peer ==
          "three:7379");
  CHECK_THAT(peers_file("two"), Catch::Contains("moved:7379"));
  h.stop("two:7379");
  h.stop("one:7379");
  h.stop("moved:7379");
  start("two", "two");
  h.run_for(5 * kSecond);
  CHECK_THAT(peers_file("two"), Catch::Contains("moved:7379"));
}

TEST_CASE_METHOD(MovingNodes, "a node that moves back before its move was recorded is reached at its old address") {
  h.stop("two:7379");
  h.stop("three:7379");
  h.only_heartbeats_to = "moved:7379";  // no row can be written
  h.run_for(3 * kSecond);
  start("three", "moved");
  REQUIRE(h.run_until([&] { return peers_file("one").contains("moved:7379"); }));
  h.stop("moved:7379");
  start("three", "three");
  CHECK(h.run_until([&] { return peers_file("one").contains("three:7379"); }));
  start("two", "two");
  CHECK(all_know_each_other());
}

}  // namespace
}  // namespace cairn::server
