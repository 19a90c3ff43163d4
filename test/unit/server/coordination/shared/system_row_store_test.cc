// The lease under which a node reads the values of the whole cluster, and its requests to the system range.
#include <catch2/catch.hpp>

#include "server/cluster/wire/requests.h"
#include "server/coordination/shared/system_row_store.h"
#include "server/session/hub.h"
#include "test/support/test_cluster.h"

namespace cairn::server {
namespace {

TEST_CASE("a single node renews its lease on shared values asynchronously, so they do not change under the caller") {
  using Currency = ClusterWideValues::Currency;
  test::NodeHarness h;
  NodeOptions options = test::NodeHarness::options("one");
  options.bootstrap = true;
  options.initial_nodes = 1;
  const test::HarnessNode& lone = h.start(options);
  REQUIRE(h.run_until([&] { return lone.node->ready(nullptr); }));
  h.run_for(3 * kSecond);
  SessionHub& hub = lone.node->data_plane().router().hub();
  hub.keyspaces.imports[KeyspaceId{0}] = "an import that group 0 has ended";
  CHECK(hub.shared->check_freshness_and_renew_lease() == Currency::kAsking);
  CHECK(hub.keyspaces.imports.size() == 1);
  h.run_for(kMillisecond);
  CHECK(hub.shared->check_freshness_and_renew_lease() == Currency::kCurrent);
  CHECK(hub.keyspaces.imports.empty());
}

TEST_CASE_METHOD(test::TestCluster, "an import that has been idle can still write across ranges") {
  Session& importer = client(*nodes[GENERATE(0U, 1U)]);
  REQUIRE(ask(importer, {"CAIRN.IMPORT", "FOLLOW", "id", "0"}) == "+OK\r\n");
  h.run_for(3 * kSecond);
  CHECK_THAT(ask(importer, {"CAIRN.IMPORT", "APPLY", "id", "0", "0", "1", "MSET", "a", "1", "b", "2", "c", "3"}),
             !Catch::StartsWith("-") && !Catch::Contains("TRYAGAIN"));
}

TEST_CASE_METHOD(test::TestCluster, "a request that is queued when the system range changes its leader is granted") {
  const auto leads = [](const test::HarnessNode* n) { return n->node->data_plane().leads_system(); };
  DataPlane& leader = (*std::ranges::find_if(nodes, leads))->node->data_plane();
  const NodeId next = (*std::ranges::find_if_not(nodes, leads))->node->identity().node;
  const KeyspaceRecord record{.strategy = {}, .name = "carts", .ranges = 1};
  std::string reply;
  leader.system_rows().submit_to_system_leader({.kind = Request::Kind::kCreateKeyspace, .text = record.encode()},
                                               [&](std::string_view text) { reply = text; });
  leader.transfer_leadership(*leader.system_replica(), next);
  REQUIRE(!leader.leads_system());
  REQUIRE(h.run_until([&] { return !reply.empty(); }));
  CHECK_THAT(reply, Catch::StartsWith("+"));
}

}  // namespace
}  // namespace cairn::server
