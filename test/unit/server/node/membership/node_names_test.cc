// The names and internal addresses of nodes, in their records and in the frame that announces them.
#include <catch2/catch.hpp>

#include "server/cluster/state/directory.h"
#include "server/cluster/wire/peer_frames.h"

namespace cairn::server {
namespace {

NodeRecord record_named(uint64_t id, const std::string& name, Membership membership = Membership::kUp) {
  NodeRecord record{NodeId{id}, std::string(16, 'u'), {"p:1", "c:2", "a:3"}, membership};
  record.name = name;
  return record;
}

TEST_CASE(
    "a name that is taken gets the node's number as a suffix, which stays until the node asks for the free name") {
  Directory directory;
  const auto put = [&](const NodeRecord& record) {
    REQUIRE(directory.apply(node_row_key(record.id), record.encode()));
  };
  put(record_named(1, "db"));
  CHECK(directory.granted_name(NodeId{1}, "db") == "db");
  CHECK(directory.granted_name(NodeId{2}, "db") == "db-2");
  put(record_named(2, "db-2"));
  for (const Membership membership : {Membership::kLost, Membership::kGone}) {
    put(record_named(1, "db", membership));
    CHECK(directory.granted_name(NodeId{2}, "db-2") == "db-2");
    CHECK(directory.granted_name(NodeId{2}, "db") == "db");
    CHECK(directory.granted_name(NodeId{2}, "other") == "other");
    CHECK(directory.granted_name(NodeId{3}, "db") == "db");
  }
}

TEST_CASE("internal clients get internal addresses, if the node takes their kind of connection") {
  NodeRecord written = record_named(1, "db");
  CHECK(written.map_address({.internal = true}).empty());
  written.internal = {"db:6379", "db:9379"};
  NodeRecord record = NodeRecord::decode(written.encode()).value();
  CHECK(record.name == "db");
  CHECK(record.map_address({}) == "c:2");
  CHECK(record.client_address({.internal = true}) == "db:6379");
  CHECK(record.map_address({.internal = true}) == "db:9379");
  CHECK(record.map_address({.tls = true, .internal = true}).empty());
  record.addresses.tls = "t:4";
  CHECK(record.map_address({.tls = true, .internal = true}) == "db:9379");
}

TEST_CASE("a request to join carries the name and the internal addresses") {
  JoinFrame join{std::string(16, 'u'), "", {"p:1", "c:2", "a:3"}, kBuildLevel};
  join.name = "db";
  join.internal = {"db:6379", "db:9379"};
  const JoinFrame read = JoinFrame::decode(join.encode()).value();
  CHECK(read.name == "db");
  CHECK(read.internal == join.internal);
  CHECK(read.addresses == join.addresses);
  CHECK_FALSE(read.cluster_address);
}

}  // namespace
}  // namespace cairn::server
