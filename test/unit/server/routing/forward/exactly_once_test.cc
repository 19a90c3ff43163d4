// A write whose reply is lost with its leader gets its true reply, and is applied once.
#include <catch2/catch.hpp>

#include "test/support/quiet_range.h"

namespace cairn::server {
namespace {

struct LostLeader : test::QuietRange {
  void run_steps(int count) {
    for (int step = 0; step < count; ++step) h.step();
  }
  void mend() {
    h.cut.clear();
    h.run_for(3 * kSecond);
  }
  // The node hears the others again once they have another leader.
  void depose(test::HarnessNode& node) {
    cut_off(node);
    REQUIRE(h.run_until([&] {
      return std::ranges::any_of(nodes,
                                 [&](test::HarnessNode* other) { return other != &node && replica(*other).leads(); });
    }));
    h.cut.clear();
  }
  static std::string integer(int number) { return ":" + std::to_string(number) + "\r\n"; }
};

TEST_CASE_METHOD(LostLeader, "a pipeline gets the replies of one run, at whatever step its leader is lost") {
  const bool forwarded = GENERATE(false, true);
  for (int steps = 0; steps < 40; steps += 2) {
    test::HarnessNode& first = leader();
    Session& session = client(forwarded ? follower() : first);
    const std::string key = "k" + std::to_string(steps);
    const std::string lock = key + ":lock";
    REQUIRE(ask(session, {"SET", lock, "held"}) == "+OK\r\n");
    send(session, {{"INCR", key}, {"SETNX", lock, "mine"}, {"DEL", lock}, {"INCR", key}, {"GET", key}, {"INCR", key}});
    run_steps(steps);
    depose(first);
    CAPTURE(forwarded, steps);
    CHECK(replies(session, 6) == Words{integer(1), integer(0), integer(1), integer(2), test::bulk("2"), integer(3)});
    CHECK(ask(session, {"MGET", key, lock}) == "*2\r\n" + test::bulk("3") + "$-1\r\n");
    mend();
  }
}

TEST_CASE_METHOD(LostLeader, "transactions, scripts and long commands are applied once") {
  const bool forwarded = GENERATE(false, true);
  const std::string push = "return redis.call('RPUSH', KEYS[1], 'x')";
  const auto [commands, length] = GENERATE_REF(table<Commands, int>({
      {{{"MULTI"}, {"RPUSH", "list", "x"}, {"EXEC"}}, 1},
      {{{"EVAL", push, "1", "list"}}, 1},
      {{long_script(push, "list")}, 1},
      {{numbered({"RPUSH", "list"}, 500)}, 500},
  }));
  for (const bool reaches_followers : {false, true}) {
    test::HarnessNode& first = leader();
    Session& session = client(forwarded ? follower() : first);
    REQUIRE_THAT(ask(session, {"DEL", "list"}), Catch::StartsWith(":"));
    const LogIndex before = replica(first).core().last_index();
    if (!reaches_followers && !forwarded) cut_off(first);
    send(session, commands);
    if (reaches_followers || !forwarded)
      REQUIRE(h.run_until([&] { return replica(first).core().last_index() > before; }));
    depose(first);
    CAPTURE(forwarded, reaches_followers, commands.back().front());
    CHECK_THAT(replies(session, commands.size()).back(), Catch::EndsWith(integer(length)));
    CHECK(ask(session, {"LLEN", "list"}) == integer(length));
    mend();
  }
}

TEST_CASE_METHOD(LostLeader, "a forwarded write that arrives after the inquiry about it is not applied twice") {
  for (int steps = 0; steps < 12; ++steps) {
    test::HarnessNode& origin = follower();
    Session& session = client(origin);
    const std::string key = "k" + std::to_string(steps);
    send(session, {{"INCR", key}, {"SETNX", key, "v"}});
    run_steps(steps);
    origin.node->data_plane().range_router().forwarding().peer_lost(leader().node->identity().node);
    CAPTURE(steps);
    CHECK(replies(session, 2) == Words{integer(1), integer(0)});
    CHECK(ask(session, {"GET", key}) == test::bulk("1"));
  }
}

TEST_CASE_METHOD(LostLeader, "the message of a script that writes nothing is never sent twice") {
  for (int steps = 0; steps < 30; steps += 2) {
    test::HarnessNode& first = leader();
    Session& session = client(follower(0));
    Session& listener = client(follower(1));
    const std::string channel = "c" + std::to_string(steps);
    (void)ask(listener, {"SUBSCRIBE", channel});
    h.run_for(100 * kMillisecond);
    send(session, {{"EVAL", "redis.call('PUBLISH', ARGV[1], 'x') return 7", "0", channel}});
    run_steps(steps);
    depose(first);
    CAPTURE(steps);
    CHECK(replies(session, 1)[0] == integer(7));
    CHECK(replies(listener, 2, kSecond)[1].empty());
    mend();
  }
}

TEST_CASE_METHOD(LostLeader, "without a majority, a write gets INDETERMINATE in time") {
  const bool forwarded = GENERATE(false, true);
  test::HarnessNode& first = leader();
  test::HarnessNode& second = follower(0);
  test::HarnessNode& third = follower(1);
  Session& session = client(forwarded ? second : first);
  send(session, {{"INCR", "k"}});
  cut_off(second);
  cut_off(third);
  CHECK(replies(session, 1, first.options.failures.wait_for_outcome)[0].empty());
  CHECK_THAT(replies(session, 1, 2 * first.options.wait_for_leader)[0], Catch::StartsWith("-INDETERMINATE"));
}

}  // namespace
}  // namespace cairn::server
