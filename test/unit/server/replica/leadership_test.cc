// What becomes of the commands of a leader that gives up, or ceases to lead.
#include <catch2/catch.hpp>

#include "test/support/quiet_range.h"

namespace cairn::server {
namespace {

TEST_CASE_METHOD(test::QuietRange,
                 "a committed long write is acknowledged although its leader gives up its pending commands") {
  Replica& first = replica(leader());
  Session& session = client(leader());
  const LogIndex before = first.core().commit_index();
  send(session, {numbered({"MSET"}, 2000)});
  REQUIRE(h.run_until([&] { return first.core().commit_index() > before; }));
  REQUIRE(first.applied() == before);
  first.give_up_pending();
  CHECK(replies(session, 1)[0] == "+OK\r\n");
  CHECK(ask(session, {"GET", "1998"}) == "$4\r\n1999\r\n");
}

TEST_CASE_METHOD(test::QuietRange, "commands that wait are answered once, whenever their leadership ends") {
  const bool transfers = GENERATE(false, true);
  const std::vector<Words> commands{{"SET", "text", std::string(5000, 'v')},
                                    numbered({"SADD", "set"}, 1000),
                                    long_script("return 1", "key"),
                                    {"DBSIZE"},
                                    {"BLPOP", "list", "0.1"}};
  for (Duration delay = 0; delay < 4 * kMillisecond; delay += kMillisecond / 2) {
    test::HarnessNode &first = leader(), &second = follower();
    std::vector<Session*> sessions;
    for (const Words& words : commands) send(*sessions.emplace_back(&client(first)), {words});
    h.run_for(delay);
    transfers ? replica(first).step(consensus::Transfer{second.node->identity().node})
              : replica(first).give_up_pending();
    h.run_for(kSecond);
    for (Session* session : sessions) {
      const Words got = replies(*session, 2, kMillisecond);
      CAPTURE(transfers, delay, got[0]);
      CHECK((!got[0].empty() && got[0][0] != '-'));
      CHECK(got[1].empty());
    }
    for (test::HarnessNode* node : nodes) CHECK(replica(*node).idle());
  }
}

}  // namespace
}  // namespace cairn::server
