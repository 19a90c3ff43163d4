// Every command gets its reply in a quiet cluster, and the reply to a write has the copies that were demanded.
#include <catch2/catch.hpp>

#include "test/support/quiet_range.h"

namespace cairn::server {
namespace {

struct GatedRange : test::QuietRange {
  // One of each way that a write takes through the leader. The last reply of each counts.
  static std::vector<Commands> kinds_of_writes() {
    const std::string text(5000, 'v');
    return {{{"SET", "{t}a", "v"}},
            {{"SET", "{t}b", text}},
            {numbered({"SADD", "{t}c"}, 70)},
            {numbered({"SADD", "{t}d"}, 1000)},
            {long_script("return redis.call('INCR', KEYS[1])", "{t}e")},
            {long_script("for i = 1, 9 do redis.call('SET', KEYS[1] .. i, ('v'):rep(900)) end return 1", "{t}f")},
            {{"MULTI"}, {"INCR", "{t}g"}, {"EXEC"}},
            {{"BLPOP", "{t}list", "5"}},
            {{"BLMOVE", "{t}list", "{t}h", "LEFT", "LEFT", "0"}},
            {{"FLUSHDB"}}};
  }
  void use_keyspace(Durability mode) { create_keyspace({.strategy = {}, .replication = {.gate = AckGate{mode}}}); }
  Session& client_of_keyspace(test::HarnessNode& node) {
    Session& session = client(node);
    REQUIRE(ask(session, {"SELECT", "16"}) == "+OK\r\n");
    return session;
  }
};

TEST_CASE_METHOD(GatedRange, "a script that is refused after its own write gets its error, and changes nothing") {
  use_keyspace(GENERATE(Durability::kQuorum, Durability::kAll));
  leader().node->data_plane().router().hub().settings.cross_range_parts = true;
  Session& session = client_of_keyspace(leader());
  const Words script{"EVAL", "redis.call('INCR', KEYS[1]) redis.call('EXPIRE', KEYS[1], 9) redis.call('GET', 'b')", "1",
                     "a"};
  CHECK_THAT(last_reply(session, {script}), Catch::Contains("same slot"));
  CHECK_THAT(last_reply(session, {{"MULTI"}, {"SET", "a", "1"}, script, {"EXEC"}}), Catch::Contains("same slot"));
  CHECK(ask(session, {"EXISTS", "a"}) == ":0\r\n");
}

TEST_CASE_METHOD(GatedRange, "every kind of write waits for all copies where they are demanded") {
  const bool by_level = GENERATE(false, true);
  use_keyspace(by_level ? Durability::kQuorum : Durability::kAll);
  const std::array sessions{&client_of_keyspace(leader()), &client_of_keyspace(follower(0))};
  for (Session* session : sessions) {
    if (by_level) REQUIRE(ask(*session, {"CAIRN.CONSISTENCY", "ALL"}) == "+OK\r\n");
  }
  for (const bool down : {false, true}) {
    if (down) cut_off(follower(1));
    for (Session* session : sessions) {
      ask(*session, {"RPUSH", "{t}list", "a", "b"});
      for (const Commands& commands : kinds_of_writes()) {
        const std::string reply = last_reply(*session, commands);
        CAPTURE(by_level, down, commands[0][0], commands[0].back(), reply);
        CHECK((down ? reply.starts_with("-INDETERMINATE the durability all") : !reply.empty() && reply[0] != '-'));
      }
    }
  }
}

TEST_CASE_METHOD(GatedRange, "a semi-synchronous write is not acknowledged before a follower has it",
                 "[semi-sync-alone]") {
  use_keyspace(Durability::kSemiSync);
  test::HarnessNode& alone = leader();
  Session& session = client_of_keyspace(alone);
  cut_off(alone);
  CHECK_THAT(ask(session, {"SET", "k", "v"}, 2 * alone.options.failures.wait_for_outcome),
             Catch::StartsWith("-INDETERMINATE"));
}

TEST_CASE_METHOD(GatedRange, "a read does not show a write that is lost with its leader", "[uncommitted-read]") {
  test::HarnessNode& alone = leader();
  Session &writer = client(alone), &reader = client(alone);
  const LogIndex before = replica(alone).core().last_index();
  cut_off(alone);
  send(writer, {{"SET", "k", "lost"}});
  REQUIRE(h.run_until([&] { return replica(alone).core().last_index() > before; }));
  send(reader, {{"GET", "k"}});
  h.run_for(10 * kSecond);
  h.cut.clear();
  CHECK_THAT(replies(reader, 1)[0], Catch::StartsWith("-CLUSTERDOWN") || Catch::Equals("$-1\r\n"));
  CHECK(ask(client(follower()), {"GET", "k"}) == "$-1\r\n");
}

TEST_CASE_METHOD(
    GatedRange, "a long command that ends during a leadership transfer, and a write after it, both get their replies") {
  for (Duration delay = 0; delay < 2 * kMillisecond; delay += kMillisecond / 10) {
    test::HarnessNode &first = leader(), &second = follower(0);
    Session &long_writer = client(first), &writer = client(first);
    const std::string key = "set" + std::to_string(delay);
    send(long_writer, {numbered({"SADD", key}, 70)});
    h.run_for(delay);
    send(writer, {{"SET", "a", "1"}});
    replica(first).step(consensus::Transfer{second.node->identity().node});
    CAPTURE(delay);
    CHECK(replies(writer, 1)[0] == "+OK\r\n");
    CHECK(replies(long_writer, 1)[0] == ":70\r\n");
    h.run_for(kSecond);
  }
}

TEST_CASE_METHOD(GatedRange, "a blocked client that is served later keeps its consistency level") {
  Session &blocked = client(follower(0)), &pusher = client(leader());
  send(blocked, {{"CAIRN.WITH", "ALL", "BLPOP", "list", "0"}});
  cut_off(follower(1));
  h.run_for(kSecond);
  CHECK(ask(pusher, {"RPUSH", "list", "a"}) == ":1\r\n");
  SECTION("the replica stays away") {
    CHECK_THAT(replies(blocked, 1)[0], Catch::StartsWith("-INDETERMINATE the durability all"));
  }
  SECTION("it comes back") {
    CHECK(replies(blocked, 1, 100 * kMillisecond)[0].empty());
    h.cut.clear();
    CHECK(replies(blocked, 1)[0] == test::request({"list", "a"}));
  }
}

TEST_CASE_METHOD(GatedRange, "a read that deletes an expired key does not wait for an absent replica") {
  use_keyspace(Durability::kAll);
  Session& session = client_of_keyspace(leader());
  REQUIRE(ask(session, {"SET", "k", "v", "PX", "5"}) == "+OK\r\n");
  cut_off(follower(1));
  h.machine.clock.advance(10 * kMillisecond);
  CHECK(ask(session, {"GET", "k"}) == "$-1\r\n");
}

TEST_CASE_METHOD(GatedRange, "a write that waits for its last copy outlasts a split and a transfer") {
  use_keyspace(Durability::kAll);
  test::HarnessNode &first = leader(), &second = follower(0);
  Session& session = client_of_keyspace(first);
  h.only_heartbeats_to = follower(1).options.addresses.peer;
  send(session, {{"SET", "k", "v"}});
  REQUIRE(replies(session, 1, 10 * kMillisecond)[0].empty());
  SECTION("a split") {
    order({.kind = Request::Kind::kSplit, .range = range});
    REQUIRE(h.run_until([&] { return replica(first).shape().generation > 1; }));
    h.only_heartbeats_to.clear();
    CHECK(replies(session, 1)[0] == "+OK\r\n");
  }
  SECTION("a transfer") {
    replica(first).step(consensus::Transfer{second.node->identity().node});
    h.run_for(10 * kMillisecond);
    CHECK(replica(first).core().role() == consensus::Role::kLeader);
    CHECK(h.run_until([&] { return replica(second).leads(); }, kSecond));  // the copy does not come
    CHECK_THAT(replies(session, 1)[0], Catch::StartsWith("-INDETERMINATE"));
  }
}

}  // namespace
}  // namespace cairn::server
