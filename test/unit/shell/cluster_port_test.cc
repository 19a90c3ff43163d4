// A node chooses its cluster port by its configuration, its cluster and what is free.
#include "server/daemon/cluster_port.h"

#include <catch2/catch.hpp>

#include "server/cluster/state/directory.h"

namespace cairn::server {
namespace {

struct PortChoice {
  PortChoice() { found(true); }
  void found(bool cluster_ports) {
    directory.apply(cluster_row_key(),
                    ClusterRecord{.uuid = std::string(16, 'c'), .cluster_ports = cluster_ports}.encode());
  }
  std::string open(const std::string& listen, const std::string& advertise, bool own_host = false) {
    config.client_listen = listen;
    config.client_advertise = advertise;
    const auto any = [](const std::string&) { return Result<void>(); };
    return ClusterPort(config, own_host).open(directory, {1}, any, [](LogLevel, std::string_view) {});
  }
  config::NodeConfig config;
  Directory directory;
};

TEST_CASE_METHOD(PortChoice, "a cluster port is derived only where clients reach the node directly") {
  CHECK(open("[::1]:6379", "[::1]:6379") == "[::1]:9379");
  CHECK(open("10.0.0.1:65000", "10.0.0.1:65000") == "10.0.0.1:3488");
  CHECK(open("0.0.0.0:6379", "10.0.0.1:6379", true) == "10.0.0.1:9379");
  CHECK(open("0.0.0.0:6379", "10.0.0.1:6380", true).empty());
  CHECK(open("0.0.0.0:6379", "127.0.0.1:6379").empty());
  CHECK(open("0.0.0.0:6379", "0.0.0.0:6379").empty());
}

TEST_CASE_METHOD(PortChoice, "a cluster founded without cluster ports opens one only if it is configured") {
  found(false);
  CHECK(open("10.0.0.1:6379", "10.0.0.1:6379").empty());
  config.client_cluster_listen = "0.0.0.0:7000";
  CHECK(open("0.0.0.0:6379", "db1:6380") == "db1:7000");
}

TEST_CASE_METHOD(PortChoice, "a derived cluster port avoids the ports of members that are down") {
  directory.apply(node_row_key({2}), NodeRecord{{2}, "uuid", {"h:1", "h:9379", "h:2"}}.encode());
  CHECK(open("h:6379", "h:6379") == "h:9590");
}

TEST_CASE_METHOD(PortChoice, "a replacement takes the lost node's cluster port, and a new client port gets a new one") {
  NodeRecord record{{2}, "uuid", {"h:1", "h:6379", "h:2"}, Membership::kLost};
  record.cluster_address = "h:9379";
  directory.apply(node_row_key({2}), record.encode());
  CHECK(open("h:6379", "h:6379") == "h:9379");
  record.id = {1};
  record.membership = Membership::kUp;
  record.cluster_address = "h:9590";
  directory.apply(node_row_key({1}), record.encode());
  CHECK(open("h:6379", "h:6379") == "h:9590");
  CHECK(open("h:7000", "h:7000") == "h:10000");
}

TEST_CASE_METHOD(PortChoice, "a named port on another host is advertised there") {
  config.client_cluster_listen = "10.0.0.2:7000";
  CHECK(open("10.0.0.1:6379", "db1:6379") == "10.0.0.2:7000");
  CHECK(open("10.0.0.2:6379", "db1:6379") == "db1:7000");
}

}  // namespace
}  // namespace cairn::server
