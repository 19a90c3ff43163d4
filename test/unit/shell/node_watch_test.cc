#include "server/admin/member_status_history.h"

#include <algorithm>
#include <catch2/catch.hpp>

#include "base/version.h"
#include "test/support/test_cluster.h"

namespace cairn::server {

using nlohmann::json;

TEST_CASE("/v1/nodes tells how the answering node fares, and since when another one is down") {
  test::TestCluster cluster({.nodes = 0, .founders = 1}, [](size_t, NodeOptions& options) { options.ranges = 2; });
  Node& node = *cluster.add_node().node;
  Node& other = *cluster.add_node().node;
  const auto all_reached = [&] {
    const auto peers = node.peers();
    return peers.size() == 2 && std::ranges::all_of(peers, &PeerView::reachable);
  };
  REQUIRE(cluster.h.run_until(all_reached));

  CommandStats stats;
  AdminSources sources;
  sources.node = &node.admin();
  sources.stats = &stats;
  sources.started = node.data_plane().router().now();
  sources.range_executor = sources.admin_executor = &cluster.h.machine.loop;
  const AdminApi api(sources, GuardOptions{});
  const auto ask = [&] {
    std::optional<json> members;
    api.handle({"GET", "/v1/nodes", {{"host", "localhost"}}, ""},
               [&](const AdminReply& reply) { members = json::parse(reply.body); });
    REQUIRE(cluster.h.run_until([&] { return members.has_value(); }));
    REQUIRE(members->size() == 2);
    if (!members->at(0).at("self").get<bool>()) std::swap(members->at(0), members->at(1));
    return *members;
  };
  stats.commands.add_owned(1);
  cluster.h.run_for(MemberStatusHistory::kPeriod + kSecond);
  stats.commands.add_owned(500);
  cluster.h.run_for(MemberStatusHistory::kPeriod);
  json members = ask();
  const json& facts = members[0].at("facts");
  CHECK(facts.at("version").get<std::string>() == kVersion);
  CHECK(facts.at("commands_per_s").get<double>() == Approx(250).margin(25));
  CHECK(facts.at("memory_bytes").get<uint64_t>() > 0);
  CHECK(facts.at("disk_bytes").get<uint64_t>() >= cluster.nodes[0]->options.log.first_segment_bytes);
  CHECK(members[1].at("facts").is_null());  // nobody looks after them there
  CHECK(members[1].at("down_since").is_null());
  other.admin().set_reported_node_facts({.version = "other", .memory_bytes = 7});
  cluster.h.run_for(3 * kSecond);
  CHECK(ask()[1].at("facts").at("version") == "other");

  const uint64_t stopped_at = node.data_plane().router().wall_us() / 1'000'000;
  cluster.stop(*cluster.nodes[1]);
  cluster.h.run_for(10 * kSecond);
  members = ask();
  CHECK(members[0].at("down_since").is_null());
  CHECK(members[1].at("state").get<std::string>() == "unreachable");
  const auto down_since = members[1].at("down_since").get<uint64_t>();
  CHECK(down_since + 3 >= stopped_at);
  CHECK(down_since <= stopped_at + 3);
}

}  // namespace cairn::server
