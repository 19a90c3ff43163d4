// A password is changed without an error for anybody: for a while two of them open a connection.
#include <catch2/catch.hpp>

#include "server/session/answers/loading_session.h"
#include "test/support/node_harness.h"
#include "test/support/session_harness.h"

using namespace cairn;
using namespace cairn::server;
using cairn::test::request;
using cairn::test::SessionHarness;

namespace {
constexpr const char* kWrongPassword = "-WRONGPASS invalid username-password pair or user is disabled.\r\n";
}

TEST_CASE("a second password is as good as the first, until it is taken away") {
  SessionHarness h({}, "first");
  h.sink.hub().settings.second_password = "second";
  for (const char* word : {"first", "second"}) {
    CHECK(h({"AUTH", word}) == "+OK\r\n");
    CHECK(h({"HELLO", "2", "AUTH", "default", word}).starts_with("*14"));
    CHECK(h({"RESET"}) == "+RESET\r\n");
  }
  CHECK(h({"AUTH", "other", "second"}) == kWrongPassword);
  CHECK(h({"AUTH", "firstsecond"}) == kWrongPassword);
  CHECK(h({"AUTH", ""}) == kWrongPassword);
  h.sink.hub().settings.second_password.clear();
  CHECK(h({"AUTH", "second"}) == kWrongPassword);
  CHECK(h({"AUTH", ""}) == kWrongPassword);
}

TEST_CASE("a second password opens a connection while the node loads") {
  storage::test::Machine machine;
  LoadingSink sink(
      machine.clock, "first", {}, [] { return std::pair<uint64_t, uint64_t>(1, 4); }, "second");
  LoadingSession session(7, sink, {});
  session.run_or_hold_client_input(request({"AUTH", "second"}));
  CHECK(session.output() == "+OK\r\n");
}
