// What clients are told of nodes: their names, addresses and flags.
#include <catch2/catch.hpp>
#include <set>

#include "server/cluster/state/identity.h"
#include "test/support/test_cluster.h"

using namespace cairn;
using namespace cairn::server;
using cairn::test::TestCluster;

TEST_CASE("node ids differ in their first digits, and those of older clusters stay unchanged") {
  std::string cluster = "0123456789abcdef";
  CHECK(node_name(cluster, {1}) ==
        "303132333435363738396162"
        "0000000000000001");
  mark_cluster_id(cluster);
  CHECK(cluster.size() == 16);
  std::set<std::string> first;
  for (uint64_t node = 1; node <= 1000; ++node) {
    const std::string name = node_name(cluster, {node});
    CHECK(name.size() == 40);
    CHECK(name.find_first_not_of("0123456789abcdef") == std::string::npos);
    first.insert(name.substr(0, 8));
  }
  CHECK(first.size() == 1000);
  CHECK(node_name("", {1}).size() == 40);
}

TEST_CASE("a node that is gone has the flag fail, and MOVED names an IPv6 address without brackets") {
  TestCluster c([](size_t i, NodeOptions& options) {
    if (i == 2) options.addresses.client = "[fd00::3]:6379";
  });
  Session& client = c.client(*c.nodes[0]);
  const auto line = [&] {
    const std::string nodes = c.ask(client, {"CLUSTER", "NODES"});
    const size_t at = nodes.find("fd00::3:6379@");
    REQUIRE(at != std::string::npos);
    return nodes.substr(at, nodes.find('\n', at) - at);
  };
  CHECK(line().find(" master - ") != std::string::npos);
  std::set<std::string> moved;
  for (int i = 0; i < 50; ++i) {
    const std::string reply = c.ask(client, {"GET", "k" + std::to_string(i)});
    if (reply.starts_with("-MOVED ")) moved.insert(reply.substr(reply.rfind(' ') + 1));
  }
  CHECK(moved == std::set<std::string>{"fd00::3:6379\r\n", "two:6379\r\n"});

  c.h.stop("three:7379");
  c.h.run_for(kSecond);
  CHECK(line().find(" master,fail - ") != std::string::npos);
}
