// CAIRN.TRACE in whole nodes, beside other features and under faults. `cairn-sim --mode traces` checks the steps.
#include <catch2/catch.hpp>

#include "server/call/trace/traced_entries.h"
#include "test/support/quiet_range.h"

namespace cairn::server {
namespace {

using test::QuietRange;

TEST_CASE_METHOD(QuietRange, "no invalidation passes a reply that waits for the steps of its trace") {
  Session &reader = client(GENERATE(true, false) ? leader() : follower()), &writer = client(leader());
  ask(reader, {"HELLO", "3"});
  REQUIRE(ask(reader, {"CLIENT", "TRACKING", "ON"}) == "+OK\r\n");
  REQUIRE(ask(writer, {"SET", "k", "old"}) == "+OK\r\n");
  CHECK(last_reply(writer, {{"MULTI"}, {"CAIRN.TRACE", "GET", "k"}}).starts_with("-ERR CAIRN.TRACE"));
  REQUIRE(ask(writer, {"EXEC"}).starts_with("-EXECABORT"));
  cut_off(follower(1));  // The trace waits a second for this node.
  REQUIRE(last_reply(reader, {{"MULTI"}, {"GET", "k"}, {"INCR", "n"}}) == "+QUEUED\r\n");
  send(reader, {{"CAIRN.TRACE", "EXEC"}});
  h.run_for(50 * kMillisecond);
  REQUIRE(ask(writer, {"SET", "k", "new"}) == "+OK\r\n");
  h.run_for(3 * kSecond);
  const std::string got = take(reader);
  REQUIRE(got.contains("$3\r\nold\r\n"));
  CHECK(got.find("invalidate\r\n*1\r\n$1\r\nk\r\n", got.find("$3\r\nold\r\n")) != std::string::npos);
}

TEST_CASE_METHOD(QuietRange, "traces report their commit although a dead follower has missed many traced entries") {
  constexpr size_t kClients = 30;
  std::vector<Session*> sessions;
  for (size_t i = 0; i < kClients; ++i) sessions.push_back(&client(leader()));
  cut_off(follower());
  for (size_t sent = 0; sent < TracedEntries::kEntriesMax + 2 * kClients; sent += kClients) {
    for (Session* session : sessions) send(*session, {{"CAIRN.TRACE", "SET", "k", "v"}});
    for (Session* session : sessions) REQUIRE_THAT(replies(*session, 1).at(0), Catch::Contains("committed"));
  }
}

}  // namespace
}  // namespace cairn::server
