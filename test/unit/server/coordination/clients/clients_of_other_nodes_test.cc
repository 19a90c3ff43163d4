// An id that CLIENT LIST shows names its connection on every node.
#include <catch2/catch.hpp>

#include "test/support/quiet_range.h"

namespace cairn::server {
namespace {

TEST_CASE_METHOD(test::QuietRange, "CLIENT UNBLOCK and CLIENT KILL reach the connection of another node by its id") {
  Session &worker = client(*nodes[0]), &neighbour = client(*nodes[2]), &admin = client(*nodes[1]);
  const std::string id = std::to_string(worker.id());
  CHECK(ask(admin, {"CLIENT", "UNBLOCK", id}) == ":0\r\n");
  send(worker, {{"BLPOP", "jobs", "0"}});
  h.run_for(kSecond);
  CHECK(ask(admin, {"CLIENT", "UNBLOCK", id, "ERROR"}) == ":1\r\n");
  CHECK_THAT(replies(worker, 1).front(), Catch::StartsWith("-UNBLOCKED"));
  CHECK(ask(admin, {"CLIENT", "KILL", "ID", id, "TYPE", "pubsub"}) == ":0\r\n");
  CHECK(ask(admin, {"CLIENT", "KILL", "ID", id}) == ":1\r\n");
  CHECK((worker.killed() && !neighbour.killed() && !admin.killed()));
}

}  // namespace
}  // namespace cairn::server
