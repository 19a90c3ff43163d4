// The replicas of a large keyspace come and go in many turns of the loop.
#include <catch2/catch.hpp>

#include "server/cluster/wire/requests.h"
#include "storage/tablet/tablet_store.h"
#include "test/support/test_cluster.h"

namespace cairn::test {

TEST_CASE("the replicas of a large keyspace are created and deleted in batches, with few manifest syncs") {
  constexpr size_t kRanges = 400, kPortion = 64;
  size_t syncs = 0;
  TestCluster cluster({.nodes = 1});
  HarnessNode& node = *cluster.nodes[0];
  storage::FaultPolicy counting;
  counting.fail = [&](storage::FileOp op, const std::string& path) -> std::optional<Error> {
    syncs += op == storage::FileOp::kSync && path.contains("MANIFEST") ? 1 : 0;
    return std::nullopt;
  };
  cluster.disk_of(node).set_policy(std::move(counting));
  server::KeyspaceRecord record;
  record.name = "many";
  record.ranges = kRanges;
  record.replication_factor = 1;
  const size_t before = node.node->replicas().size();
  for (const auto kind : {server::Request::Kind::kCreateKeyspace, server::Request::Kind::kDeleteKeyspace}) {
    const size_t wanted = before + (kind == server::Request::Kind::kCreateKeyspace ? kRanges : 0);
    size_t last = node.node->replicas().size(), most = 0;
    syncs = 0;
    node.node->admin().submit_operator_request({.kind = kind, .text = record.encode()}, false,
                                               [](const std::string&) {});
    const auto done = [&] {
      const size_t now = node.node->replicas().size();
      most = std::max(most, std::max(now, last) - std::min(now, last));
      last = now;
      return now == wanted && node.node->data_plane().store().tablets().size() == wanted;
    };
    cluster.wait(done, "the replicas");
    CHECK(most <= kPortion);
    CHECK(syncs > 0);
    CHECK(syncs < 20);
  }
}

}  // namespace cairn::test
