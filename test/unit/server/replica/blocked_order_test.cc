// Blocked clients keep their places when the leader dies, as far as docs/using/data-types.md says.
#include <catch2/catch.hpp>

#include "test/support/quiet_range.h"

namespace cairn::server {
namespace {

TEST_CASE_METHOD(test::QuietRange, "blocked clients keep their order when the leader dies") {
  test::HarnessNode& first = leader();
  const std::array others{&follower(0), &follower(1)};
  std::vector<Session*> blocked;
  const auto block = [&](Session& session) {
    send(*blocked.emplace_back(&session), {{"BLPOP", "list", "0"}});
    REQUIRE(h.run_until([&] { return replica(first).backlog().waiters == blocked.size(); }));
  };
  for (test::HarnessNode* node : others) {  // each node learns the term
    REQUIRE(ask(client(*node), {"BLPOP", "list", "0.01"}) == "*-1\r\n");
  }
  SECTION("those that have waited for 250 ms, however close they came") {
    for (size_t i = 0; i < 6; ++i) block(client(*others.at(1 - i % 2)));
    h.run_for(260 * kMillisecond);
  }
  SECTION("younger ones that came in different milliseconds") {
    for (size_t i = 0; i < 6; ++i) {
      block(client(*others.at(1 - i % 2)));
      h.machine.clock.advance(kMillisecond);
    }
  }
  SECTION("younger ones of one node") {
    std::vector<Session*> sessions(6);
    for (Session*& session : sessions) session = &client(*others[0]);
    for (size_t i = sessions.size(); i-- > 0;) block(*sessions[i]);
  }
  cut_off(first);
  const auto has_all = [&](test::HarnessNode* node) { return replica(*node).backlog().waiters == blocked.size(); };
  REQUIRE(h.run_until([&] { return std::ranges::any_of(others, has_all); }));
  REQUIRE(ask(client(*others[0]), numbered({"RPUSH", "list"}, 6)) == ":6\r\n");
  for (size_t i = 0; i < blocked.size(); ++i)
    CHECK(replies(*blocked[i], 1)[0] == test::request({"list", std::to_string(i)}));
}

}  // namespace
}  // namespace cairn::server
