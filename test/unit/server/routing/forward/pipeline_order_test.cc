// A command that runs again after the loss of a leader never runs behind a later write of its connection.
#include <catch2/catch.hpp>

#include "test/support/quiet_range.h"

namespace cairn::server {
namespace {

TEST_CASE_METHOD(test::QuietRange, "a pipeline keeps its order when the leader is lost behind its writes",
                 "[write-passes-read]") {
  test::HarnessNode& first = leader();
  const bool forwarded = GENERATE(false, true);
  Session &session = client(forwarded ? follower() : first), &later = client(follower());
  const Words between = GENERATE(Words{"GET", "k"}, Words{"MGET", "a", "k"}, Words{"GETDEL", "gone"},
                                 Words{"EVAL_RO", "return redis.call('GET', 'k')", "0"});
  // The entries reach the followers, and nothing comes back from them, or from the leader afterwards.
  REQUIRE(ask(session, {"SET", "gone", "v"}) == "+OK\r\n");
  const LogIndex before = replica(first).core().last_index();
  send(session,
       {{"MSET", "k", "first", "a", "v"}, {"DEL", "gone"}, between, {"MSET", "k", "second", "gone", "second"}});
  h.events_a_turn = 100;
  REQUIRE(h.run_until([&] { return replica(first).core().last_index() > before; }));
  cut_off(first);
  const Words got = replies(session, 4, 2 * first.options.failures.wait_for_outcome);
  CAPTURE(forwarded, between, got);
  CHECK_THAT(got[0], Catch::StartsWith(forwarded ? "+OK" : "-INDETERMINATE"));  // the leader stays cut off
  CHECK_FALSE(got[2].empty());
  CHECK_FALSE(got[2].contains("second"));
  if (forwarded) CHECK_FALSE(got[2].starts_with('-'));  // A command that was overtaken could only fail.
  CHECK(ask(later, {"MGET", "k", "gone"}) == test::request({"second", "second"}));
}

// With a lease, a read that does not wait for the write is answered at once.
struct LeasedRange : test::QuietRange {
  LeasedRange()
      : QuietRange([](size_t node, NodeOptions& options) {
          small_limits(node, options);
          options.failures.lease_reads = true;
        }) {}
};

TEST_CASE_METHOD(LeasedRange, "a read waits for the writes of its connection to other keys", "[read-passes-write]") {
  test::HarnessNode& first = leader();
  Session &session = client(first), &rival = client(follower());
  cut_off(first);
  send(session, {{"SET", "x", "1"}, {"GET", "y"}});
  h.run_for(kSecond);
  REQUIRE(last_reply(rival, {{"SET", "y", "1"}, {"GET", "x"}}) == "$-1\r\n");
  h.cut.clear();
  CHECK(replies(session, 2) == Words{"+OK\r\n", test::bulk("1")});
}

TEST_CASE_METHOD(LeasedRange, "a retried write does not see newer data than a later read of its connection",
                 "[read-passes-write]") {
  test::HarnessNode& first = leader();
  Session &session = client(first), &rival = client(follower());
  REQUIRE(ask(session, {"SET", "b", "old"}) == "+OK\r\n");
  const Commands write =
      GENERATE(Commands{{"MULTI"}, {"INCR", "a"}, {"GET", "b"}, {"EXEC"}},
               Commands{{"EVAL", "redis.call('INCR', KEYS[1]) return redis.call('GET', KEYS[2])", "2", "a", "b"}});
  cut_off(first);  // It still has its lease, and its entry reaches nobody.
  send(session, write);
  send(session, {{"GET", "b"}});
  h.run_for(kSecond);
  REQUIRE(last_reply(rival, {{"SET", "b", "new"}}) == "+OK\r\n");
  h.cut.clear();
  const Words got = replies(session, write.size() + 1);
  CHECK_THAT(got[write.size() - 1], Catch::EndsWith(test::bulk("new")));
  CHECK(got.back() == test::bulk("new"));
}

TEST_CASE_METHOD(test::QuietRange, "a write waits for a forwarded read of any key, which might be sent again") {
  test::HarnessNode& origin = follower();
  const Counter& sent = origin.node->data_plane().range_router().forwarding().metrics().forwarded;
  const uint64_t before = sent.get();
  Session& session = client(origin);
  send(session, {{"GET", "a"}, {"SET", "b", "v"}, {"GET", "b"}, {"SET", "a", "v"}});
  CHECK(sent.get() == before + 1);
  CHECK(replies(session, 4) == Words{"$-1\r\n", "+OK\r\n", test::bulk("v"), "+OK\r\n"});
}

TEST_CASE_METHOD(test::QuietRange,
                 "pipelined reads and writes of one key do not take a round trip each, and survive a failover") {
  constexpr int kPairs = 200;
  const int lost_after_ms = GENERATE(0, 15, 20, 25, 30, 35);  // With 0 the leader stays.
  test::HarnessNode& first = leader();
  Session& session = client(follower());
  REQUIRE(ask(session, {"SET", "k", "0"}) == "+OK\r\n");
  Commands commands;
  Words expected;
  for (int i = 0; i < kPairs; ++i) {
    commands.insert(commands.end(), {{"GET", "k"}, {"INCR", "k"}});
    expected.insert(expected.end(), {test::bulk(std::to_string(i)), ":" + std::to_string(i + 1) + "\r\n"});
  }
  h.frame_delay = kMillisecond;
  h.events_a_turn = 100;
  const Instant began = h.machine.clock.now();
  send(session, commands);
  if (lost_after_ms != 0) {
    h.run_for(lost_after_ms * kMillisecond);
    cut_off(first);
  }
  CAPTURE(lost_after_ms);
  CHECK(replies(session, commands.size()) == expected);
  if (lost_after_ms == 0) CHECK(h.machine.clock.now() - began < kPairs * kMillisecond / 2);
}

TEST_CASE("a pipeline keeps its order while a split takes its key to another range", "[reroute-without-drain]") {
  test::QuietRange c([](size_t /*node*/, NodeOptions& options) {
    options.ranges = 1;
    options.balance = false;
  });
  test::HarnessNode& origin = c.follower();
  Session& session = c.client(origin);
  // With the default order, a command for another range waits for all earlier ones anyway.
  if (GENERATE(true, false)) {
    test::QuietRange::send(session, {{"CAIRN.CONSISTENCY", "ORDER", "KEY"}});
    REQUIRE(c.replies(session, 1) == test::QuietRange::Words{"+OK\r\n"});
  }
  const uint16_t slot = sharding::key_slot("list");
  c.h.frame_delay = GENERATE(1, 3) * kMillisecond;
  c.h.events_a_turn = 100;
  c.nodes[0]->node->admin().submit_operator_request({.kind = Request::Kind::kSplit, .range = c.range, .slot = slot},
                                                    false, [](const std::string& /*reply*/) {});
  // The client never waits, so commands are on their way to the old range when its node learns of the new one.
  test::QuietRange::Words lengths;
  for (int after_split = 0; after_split < 50;) {
    REQUIRE(lengths.size() < 5000);
    test::QuietRange::send(session, {{"RPUSH", "list", "element"}});
    lengths.push_back(":" + std::to_string(lengths.size() + 1) + "\r\n");
    c.h.machine.loop.run_after(kMillisecond / 2, [] {});  // Time would leap to the next timer.
    c.h.run_for(kMillisecond / 2);
    if (origin.node->directory().range_map().locate({{}, slot}).value() != c.range) ++after_split;
  }
  CHECK(c.replies(session, lengths.size()) == lengths);
}

}  // namespace
}  // namespace cairn::server
