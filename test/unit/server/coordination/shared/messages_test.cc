// Messages and invalidations in whole nodes, where frames are lost. test/process/commands/run_messages.py compares with
// Redis.
#include <catch2/catch.hpp>

#include "server/cluster/state/key_move.h"
#include "test/support/quiet_range.h"
#include "test/support/test_cluster.h"

namespace cairn::server {
namespace {

const std::string kAllInvalid = ">2\r\n$10\r\ninvalidate\r\n_\r\n";

struct Listening : test::TestCluster {
  Session& subscriber(test::HarnessNode& node) {
    Session& session = client(node);
    ask(session, {"SUBSCRIBE", "c"});
    return session;
  }
  Session& caching(test::HarnessNode& node) {
    Session& session = client(node);
    ask(session, {"HELLO", "3"});
    REQUIRE(ask(session, {"CLIENT", "TRACKING", "ON"}) == "+OK\r\n");
    REQUIRE(ask(session, {"GET", "{}"}) == "_\r\n");
    return session;
  }
  static std::string message(const std::string& text) { return test::request({"message", "c", text}); }

  test::HarnessNode& home = leader_of("");
  test::HarnessNode &near = *nodes[&home == nodes[0]], &far = *nodes[&home == nodes[2] ? 1 : 2];
};

TEST_CASE_METHOD(Listening, "with NOLOOP a connection is not told of its own blocking pop") {
  const bool waits = GENERATE(false, true);
  Session &popper = client(*nodes[GENERATE(0U, 1U, 2U)]), &other = client(far);
  ask(popper, {"HELLO", "3"});
  REQUIRE(ask(popper, {"CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "{k}to", "NOLOOP"}) == "+OK\r\n");
  h.run_for(kSecond);
  take(popper);
  if (!waits) ask(other, {"RPUSH", "{k}from", "a"});
  popper.on_input("BLMOVE {k}from {k}to LEFT LEFT 0\r\n");
  h.run_for(10 * kMillisecond);
  if (waits) ask(other, {"RPUSH", "{k}from", "a"});
  h.run_for(kSecond);
  CHECK(take(popper) == "$1\r\na\r\n");
  ask(other, {"DEL", "{k}to"});
  h.run_for(kSecond);
  CHECK(take(popper).contains("invalidate"));
}

std::string invalid(const std::vector<std::string>& keys) {
  return ">2\r\n$10\r\ninvalidate\r\n" + test::request(keys);
}

TEST_CASE_METHOD(Listening, "a connection hears of its own write before its next reply") {
  const bool broadcast = GENERATE(false, true);
  for (test::HarnessNode* node : nodes) {
    Session& writer = client(*node);
    ask(writer, {"HELLO", "3"});
    writer.on_input(broadcast ? "CLIENT TRACKING ON BCAST\r\n" : "CLIENT TRACKING ON\r\n");
    const auto replies = [&](const char* commands) {
      h.run_for(50 * kMillisecond);
      take(writer);
      writer.on_input(commands);
      h.run_for(50 * kMillisecond);
      return take(writer);
    };
    replies("GET k\r\n");
    CHECK(replies("SET k 1\r\nPING\r\n") == "+OK\r\n" + invalid({"k"}) + "+PONG\r\n");
    // The old value comes first, or it would stay in the cache.
    const std::string heard = replies("SET k 1\r\nGET k\r\nSET k 2\r\nPING\r\n");
    CHECK(heard.substr(heard.find("$1\r\n1\r\n")).contains(invalid({"k"})));
    CHECK(heard.ends_with("+PONG\r\n"));
    CHECK(replies("FLUSHALL\r\nPING\r\n").ends_with(kAllInvalid + "+OK\r\n+PONG\r\n"));
  }
}

TEST_CASE_METHOD(Listening, "BCAST sends one message for each prefix and atomic write, on every node") {
  Session &cache = client(*nodes[GENERATE(0U, 1U, 2U)]), &target = client(near), &source = client(far);
  for (Session* session : {&cache, &target}) ask(*session, {"HELLO", "3"});
  ask(cache, {"CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "{k}a", "PREFIX", "{k}b"});
  ask(source, {"CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "{k}a", "REDIRECT", std::to_string(target.id())});
  h.run_for(kSecond);
  take(cache);
  take(target);
  const std::string wide = "{k}a" + std::string(70'000, 'x');  // It ends a frame.
  ask(client(far), {"MSET", wide, "1", "{k}b", "1", "{k}a2", "1", "{k}c", "1", wide, "2"});
  h.run_for(50 * kMillisecond);
  CHECK(take(cache) == invalid({"{k}a2", wide}) + invalid({"{k}b"}));
  CHECK(take(target) == invalid({"{k}a2", wide}));
}

TEST_CASE_METHOD(Listening, "a message whose reply was lost is sent again, and arrives once") {
  Session &listener = subscriber(far), &publisher = client(near);
  cut_one_way(home, near);
  publisher.on_input("PUBLISH c once\r\n");
  h.run_for(10 * kMillisecond);
  REQUIRE(take(listener) == message("once"));
  cut_off(home);
  h.run_for(4 * kSecond);
  CHECK(take(publisher) == ":1\r\n");
  CHECK(take(listener).empty());
}

TEST_CASE_METHOD(Listening, "a PUBLISH that was delivered but lost its reply gets INDETERMINATE, not a refusal") {
  Session &listener = subscriber(far), &publisher = client(near);
  cut_one_way(home, near);
  publisher.on_input("PUBLISH c once\r\n");
  h.run_for(10 * kMillisecond);
  REQUIRE(take(listener) == message("once"));
  cut_off(near);
  if (GENERATE(false, true)) publisher.on_client_end(/*gave_up=*/false);
  CHECK_THAT(receive(publisher, 2 * near.options.failures.wait_for_outcome), Catch::StartsWith("-INDETERMINATE"));
}

TEST_CASE_METHOD(Listening, "the message of a script leaves with its commit, or never") {
  Session &listener = subscriber(home), &writer = client(home);
  cut_off(home);
  CHECK(ask(writer, {"EVAL", "redis.call('SET', KEYS[1], 1) redis.call('PUBLISH', 'c', 'x')", "1", ""},
            2 * home.options.failures.wait_for_outcome)
            .starts_with("-INDETERMINATE"));
  h.cut.clear();
  h.run_for(5 * kSecond);
  CHECK(take(listener).empty());
}

TEST_CASE_METHOD(Listening, "messages reach a node that only a third node reaches") {
  Session &earlier = subscriber(far), &publisher = client(near);
  cut_one_way(home, far);
  cut_one_way(far, home);
  h.run_for(3 * kSecond);
  CHECK(earlier.wants_close());  // Until the detour began, its messages had no route.
  far.node->data_plane().router().remove_session(earlier.id());
  Session& listener = subscriber(far);
  CHECK(ask(publisher, {"PUBLISH", "c", "around"}) == ":1\r\n");
  h.run_for(10 * kMillisecond);
  CHECK(take(listener) == message("around"));
}

TEST_CASE_METHOD(Listening, "the listeners of a node that is cut off are forgotten, and known again afterwards") {
  subscriber(far);
  Session& asking = client(home);
  cut_off(far);
  h.run_for(2 * kSecond);
  CHECK(ask(asking, {"PUBSUB", "NUMSUB", "c"}).ends_with(":0\r\n"));
  ask(client(far), {"SUBSCRIBE", "c"});
  h.cut.clear();
  h.run_for(2 * kSecond);
  CHECK(ask(asking, {"PUBSUB", "NUMSUB", "c"}).ends_with(":2\r\n"));
}

TEST_CASE_METHOD(Listening, "a long script that ends during a leader transfer closes no subscriber") {
  REQUIRE(ask(home, {"CONFIG", "SET", "notify-keyspace-events", "K$"}) == "+OK\r\n");
  Session &listener = client(far), &writer = client(home);
  ask(listener, {"SUBSCRIBE", "__keyspace@0__:"});
  h.background_hangs = true;
  send(writer, {test::QuietRange::long_script("return redis.call('INCR', KEYS[1])", "")});
  h.run_for(kSecond / 2);
  h.frame_delay = 20 * kMillisecond;
  Replica& replica = *home.node->replicas().at(range_of(""));
  home.node->data_plane().transfer_leadership(replica, near.node->identity().node);
  h.run_for(kMillisecond);
  REQUIRE_FALSE(replica.core().may_propose());
  h.background_hangs = false;
  CHECK(receive(writer) == ":1\r\n");
  h.run_for(5 * kSecond);
  CHECK_FALSE(listener.wants_close());
  CHECK(take(listener) == test::request({"message", "__keyspace@0__:", "incrby"}));
}

struct ZonePerNode : test::QuietRange {
  ZonePerNode() : QuietRange([](size_t node, NodeOptions& options) { options.zone = std::to_string(node); }) {}
};

TEST_CASE_METHOD(ZonePerNode, "each key that expires during a conversion sends one event") {
  // The node that runs the job is distant, so keys expire between the fence and its request for the last changes.
  test::HarnessNode& distant = *find_leader(kSystemRange);
  h.distances[distant.options.addresses.peer] = 35 * kMillisecond;
  create_keyspace({.strategy = {}, .number = 20, .leader_zones = {&distant == nodes[0] ? "1" : "0"}});
  REQUIRE(&leader() != &distant);
  Session &listener = client(follower()), &writer = client(leader());
  REQUIRE(ask(writer, {"CONFIG", "SET", "notify-keyspace-events", "Ex"}) == "+OK\r\n");
  ask(listener, {"SUBSCRIBE", "__keyevent@20__:expired"});
  Commands writes{{"SELECT", "20"}};
  Words expected;
  for (int ms = 1000; ms < 11'000; ms += 20) {
    writes.push_back({"SET", std::to_string(ms), "v", "PX", std::to_string(ms)});
    expected.push_back(test::request({"message", "__keyevent@20__:expired", std::to_string(ms)}));
  }
  REQUIRE(last_reply(writer, writes) == "+OK\r\n");
  h.run_for(kSecond + GENERATE(0, 10, 20, 30, 40) * kMillisecond);
  KeyMoveOrder conversion{.converts = true, .max_pause_ms = 3000};
  conversion.keyspace = KeyspaceRecord{.strategy = {}, .name = "other", .ranges = 3}.encode();
  order({.kind = Request::Kind::kBeginKeyMove, .serial = 1, .text = conversion.encode()});
  wait([&] { return first_running().directory().key_moves().switches == 1; }, "the switch", 9 * kSecond);
  h.run_for(12 * kSecond);
  REQUIRE_FALSE(listener.wants_close());
  const Words events = replies(listener, expected.size());
  for (const std::string& event : expected) CHECK(std::ranges::count(events, event) == 1);
}

TEST_CASE_METHOD(Listening, "a node that stays cut off closes its subscribers, but not Sentinel's or a cache's") {
  Session &listener = subscriber(far), &sentinel_client = client(far), &elsewhere = subscriber(home);
  ask(sentinel_client, {"SUBSCRIBE", "+switch-master", "__redis__:invalidate"});
  cut_off(far);
  h.run_for(far.options.wait_for_leader + 3 * kSecond);
  CHECK(listener.wants_close());
  CHECK_FALSE(sentinel_client.wants_close());
  CHECK_FALSE(elsewhere.wants_close());
}

TEST_CASE("a node that reaches the system range but no leader of a channel closes each new subscriber") {
  test::TestCluster c({.nodes = 5}, [](size_t /*node*/, NodeOptions& options) { options.balance = false; });
  const sharding::RangeDescriptor row = *c.first_running().directory().find_range(c.range_of(""));
  std::vector<test::HarnessNode*> holders = c.nodes;
  std::erase_if(holders, [&](auto* node) { return row.replica_on(node->node->identity().node).value == 0; });
  REQUIRE(holders.size() == 3);
  c.stop(*holders[1]);
  c.stop(*holders[2]);
  for (int round = 0; round < 2; ++round) {
    Session& listener = c.client(*holders[0]);
    c.ask(listener, {"SUBSCRIBE", "c"});
    c.h.run_for(holders[0]->options.wait_for_leader + 3 * kSecond);
    REQUIRE(c.find_leader(RangeId{0}) != nullptr);
    CHECK(listener.wants_close());
  }
}

TEST_CASE_METHOD(Listening, "a subscriber that its channel's leader has not heard of is closed when the link returns") {
  cut_off(far);
  Session& listener = subscriber(far);
  REQUIRE(ask(client(home), {"PUBLISH", "c", "unheard"}) == ":0\r\n");
  h.cut.clear();
  h.run_for(2 * kSecond);
  CHECK(listener.wants_close());
}

TEST_CASE_METHOD(Listening, "a tracking client's cache is invalidated within a second when its node is cut off") {
  Session& reader = caching(far);
  cut_off(far);
  h.run_for(800 * kMillisecond);
  CHECK(take(reader).starts_with(kAllInvalid));
}

TEST_CASE_METHOD(Listening,
                 "an invalidation overtakes unrelated delayed replies, but not the read that it invalidates") {
  Session &reader = caching(leader_of("{}")), &writer = client(leader_of("{}"));
  const std::string invalid = ">2\r\n$10\r\ninvalidate\r\n*1\r\n$2\r\n{}\r\n";
  reader.on_input("WAIT 9 100\r\n");
  ask(writer, {"SET", "{}", "1"});
  CHECK(take(reader) == invalid);
  h.run_for(kSecond);
  take(reader);
  writer.on_input("SET {} 2\r\n");
  reader.on_input("GET {}\r\nFLUSHALL\r\n");
  h.run_for(kSecond);
  CHECK(take(reader).starts_with("$1\r\n2\r\n"));
}

}  // namespace
}  // namespace cairn::server
