// The numbers 1 to 15 while they have no keyspace, on three whole nodes.
#include <catch2/catch.hpp>

#include "server/cluster/planner/keyspace_grants.h"
#include "storage/rows/compression.h"
#include "test/support/quiet_range.h"
#include "test/support/replies.h"

using namespace cairn;
using namespace cairn::server;
using cairn::test::bulk;

namespace {
constexpr const char* kQueuedReply = "+QUEUED\r\n";

struct Numbers : test::QuietRange {
  Numbers() : QuietRange([](size_t /*node*/, NodeOptions& options) { options.ranges = 3; }) {}

  Session& in(const std::string& number, size_t node = 0) {
    Session& session = client(*nodes[node]);
    REQUIRE(ask(session, {"SELECT", number}) == kOk);
    return session;
  }
  Words all_replies(Session& session, const Commands& commands) {
    send(session, commands);
    return replies(session, commands.size(), 20 * kSecond);
  }
  const Directory& directory() const { return nodes[0]->node->directory(); }
  size_t made() {
    h.run_for(kSecond);
    return directory().keyspaces().size() - 1;
  }
  void change(Request::Kind kind, const KeyspaceRecord& record) { order({.kind = kind, .text = record.encode()}); }
  const KeyspaceRecord& named(std::string_view name) const {
    return directory().keyspace(directory().keyspace_named(name).value());
  }
};
}  // namespace

TEST_CASE_METHOD(Numbers, "reads of an unused database number find nothing, and create no keyspace",
                 "[lazy keyspaces]") {
  REQUIRE(ask(in("0"), {"SET", "a", "zero"}) == kOk);
  Session& session = in("15", 1);
  CHECK(
      all_replies(session, {{"GET", "a"}, {"MGET", "a", "b"}, {"DBSIZE"}, {"SCAN", "0"}, {"FLUSHDB"}, {"TTL", "a"}}) ==
      Words{kNil, "*2\r\n$-1\r\n$-1\r\n", ":0\r\n", "*2\r\n$1\r\n0\r\n*0\r\n", kOk, ":-2\r\n"});
  CHECK(last_reply(session, {{"MULTI"}, {"GET", "a"}, {"PING"}, {"EXEC"}}) == "*2\r\n$-1\r\n+PONG\r\n");
  CHECK(last_reply(session, {{"MULTI"}, {"SET", "a", "1"}, {"DISCARD"}}) == kOk);
  CHECK(ask(session, {"PUBLISH", "news", "x"}) == ":0\r\n");
  CHECK_THAT(ask(session, {"SET", "a"}), Catch::Contains("wrong number of arguments"));
  CHECK(ask(session, {"SELECT", "16"}) == "-ERR DB index is out of range\r\n");
  CHECK(made() == 0);
  CHECK(ask(in("0"), {"GET", "a"}) == bulk("zero"));
}

TEST_CASE_METHOD(Numbers, "first writes on all nodes make one keyspace, and pipelines keep their order",
                 "[lazy keyspaces]") {
  const std::array sessions{&in("3", 0), &in("3", 1), &in("3", 2)};
  for (size_t i = 0; i < sessions.size(); ++i) {
    const std::string own = std::to_string(i);
    send(*sessions.at(i), {{"GET", own}, {"SET", own, "a"}, {"APPEND", own, "b"}, {"GET", own}, {"INCR", "all"}});
  }
  std::set<std::string> counts;
  for (Session* session : sessions) {
    Words got = replies(*session, 5);
    counts.insert(got.back());
    got.pop_back();
    CHECK(got == Words{kNil, kOk, ":2\r\n", bulk("ab")});
  }
  CHECK(counts == std::set<std::string>{":1\r\n", ":2\r\n", ":3\r\n"});
  CHECK(made() == 1);
  CHECK(ask(in("0"), {"DBSIZE"}) == ":0\r\n");
}

TEST_CASE_METHOD(Numbers, "a node that has missed a new keyspace does not take it for empty", "[lazy keyspaces]") {
  Session& late = in("2", 2);
  REQUIRE(ask(late, {"GET", "k"}) == kNil);
  cut_off(*nodes[2]);
  REQUIRE(ask(in("2"), {"SET", "k", "v"}) == kOk);
  REQUIRE(nodes[2]->node->directory().keyspaces().size() == 1);
  SECTION("a read") {
    send(late, {{"GET", "k"}});
    h.cut.clear();
    CHECK(replies(late, 1) == Words{bulk("v")});
  }
  SECTION("a transaction") {
    send(late, {{"MULTI"}, {"GET", "k"}, {"EXEC"}});
    h.cut.clear();
    CHECK(replies(late, 3) == Words{kOk, kQueuedReply, "*1\r\n" + bulk("v")});
  }
  SECTION("FLUSHALL") {
    send(late, {{"SELECT", "0"}, {"FLUSHALL"}});
    h.cut.clear();
    CHECK(replies(late, 2) == Words{kOk, kOk});
    CHECK(ask(in("2"), {"GET", "k"}) == kNil);
  }
  SECTION("without a majority a pipeline is refused after one wait") {
    const Instant start = nodes[2]->node->admin().now();
    for (const std::string& reply : all_replies(late, {{"GET", "k"}, {"SET", "k", "w"}, {"DBSIZE"}, {"GET", "k"}}))
      CHECK_THAT(reply, Catch::StartsWith("-CLUSTERDOWN") && Catch::Contains("not applied"));
    CHECK(nodes[2]->node->admin().now() - start < 2 * nodes[2]->options.wait_for_leader);
    CHECK_THAT(ask(late, {"SET", "k", "w"}), Catch::StartsWith("-CLUSTERDOWN"));
    CHECK(all_replies(late, {{"SELECT", "9"}, {"SELECT", "2"}}) == Words{kOk, kOk});
    h.cut.clear();
    CHECK(ask(late, {"GET", "k"}) == bulk("v"));
  }
}

TEST_CASE_METHOD(Numbers,
                 "a read that has waited does not rely on an earlier finding that its database number is unused",
                 "[lazy keyspaces]") {
  Session& late = in("2", 2);
  REQUIRE(ask(late, {"CAIRN.CONSISTENCY", "ORDER", "KEY"}) == kOk);  // Or the failure of BLPOP would refuse the GET.
  send(late, {{"GET", "k"}, {"SELECT", "0"}, {"BLPOP", "q", "1"}, {"SELECT", "2"}, {"GET", "k"}});
  REQUIRE(replies(late, 2) == Words{kNil, kOk});
  cut_off(*nodes[2]);
  REQUIRE(ask(in("2"), {"SET", "k", "v"}) == kOk);
  CHECK_THAT(replies(late, 3, 120 * kSecond).back(), Catch::StartsWith("-CLUSTERDOWN"));
}

TEST_CASE_METHOD(Numbers, "a transaction creates the keyspace of an unused database number only if it writes there",
                 "[lazy keyspaces]") {
  Session& session = in("1", 1);
  SECTION("a write behind a read") {
    CHECK(all_replies(session, {{"MULTI"}, {"GET", "k"}, {"INCR", "k"}, {"EXEC"}, {"GET", "k"}}) ==
          Words{kOk, kQueuedReply, kQueuedReply, "*2\r\n$-1\r\n:1\r\n", bulk("1")});
  }
  SECTION("a SELECT before the keys") {
    CHECK(last_reply(session, {{"MULTI"}, {"SELECT", "4"}, {"INCR", "k"}, {"EXEC"}}) == "*2\r\n+OK\r\n:1\r\n");
    CHECK(ask(session, {"GET", "k"}) == bulk("1"));
    CHECK(named("db4").number == 4);
  }
  SECTION("the keyspace comes between its commands") {
    REQUIRE(last_reply(session, {{"MULTI"}, {"GET", "k"}}) == kQueuedReply);
    REQUIRE(ask(in("1", 1), {"SET", "k", "5"}) == kOk);
    CHECK(all_replies(session, {{"SELECT", "1"}, {"INCR", "k"}, {"EXEC"}}) ==
          Words{kQueuedReply, kQueuedReply, "*3\r\n" + bulk("5") + "+OK\r\n:6\r\n"});
  }
  SECTION("WATCH notices the first write") {
    REQUIRE(ask(session, {"WATCH", "k"}) == kOk);
    REQUIRE(ask(in("1", 2), {"SET", "k", "5"}) == kOk);
    CHECK(last_reply(session, {{"MULTI"}, {"INCR", "k"}, {"EXEC"}}) == "*-1\r\n");
  }
  SECTION("a message runs where the connection is") {
    CHECK(last_reply(session, {{"MULTI"}, {"SELECT", "0"}, {"PUBLISH", "c", "m"}, {"EXEC"}}) == "*2\r\n+OK\r\n:0\r\n");
  }
  SECTION("keys of two numbers") {
    CHECK_THAT(last_reply(session, {{"MULTI"}, {"INCR", "k"}, {"SELECT", "2"}, {"INCR", "k"}}),
               Catch::Contains("different keyspaces"));
    CHECK_THAT(ask(session, {"EXEC"}), Catch::StartsWith("-EXECABORT"));
    REQUIRE(ask(session, {"SET", "k", "1"}) == kOk);
  }
  CHECK(made() == 1);
}

TEST_CASE_METHOD(Numbers, "a client that waits under an unused database number gets the first element",
                 "[lazy keyspaces]") {
  Session &popper = in("1", 1), &reader = in("2", 1);
  send(popper, {{"BLPOP", "q", "0"}});
  send(reader, {{"XREAD", "BLOCK", "0", "STREAMS", "s", "0"}});
  CHECK(made() == 2);
  REQUIRE(ask(in("1", 2), {"RPUSH", "q", "job"}) == ":1\r\n");
  REQUIRE(ask(in("2", 2), {"XADD", "s", "1-1", "f", "v"}) == bulk("1-1"));
  CHECK(replies(popper, 1) == Words{"*2\r\n" + bulk("q") + bulk("job")});
  CHECK_THAT(replies(reader, 1).front(), Catch::Contains("1-1"));
}

TEST_CASE_METHOD(Numbers, "the write of a client that has gone does not wait for a keyspace", "[lazy keyspaces]") {
  Session& session = in("1", 1);
  send(session, {{"SET", "k", "v"}});
  session.on_client_end();
  CHECK_THAT(replies(session, 1).front(), Catch::Contains(std::string(kClientClosed)));
  CHECK(ask(in("1"), {"GET", "k"}) == kNil);
}

TEST_CASE_METHOD(
    Numbers,
    "an unused database number gets a free name beside the users' keyspaces, and a new keyspace after a deletion",
    "[lazy keyspaces]") {
  Session& early = in("1", 1);
  change(Request::Kind::kCreateKeyspace, {.strategy = {}, .name = "db2", .number = 1, .sharding = Sharding::kWhole});
  CHECK(named("db2").number == 1);
  CHECK(ask(early, {"SET", "k", "one"}) == kOk);
  CHECK(made() == 1);

  Session& second = in("2", 2);
  CHECK(all_replies(second, {{"GET", "k"}, {"SET", "k", "two"}}) == Words{kNil, kOk});
  CHECK(named("db2-2").number == 2);
  change(Request::Kind::kCreateKeyspace, {.strategy = {}, .name = "next", .ranges = 1});
  CHECK(named("next").number == 16);

  change(Request::Kind::kDeleteKeyspace, {.strategy = {}, .name = "db2-2"});
  CHECK_THAT(ask(second, {"SET", "k", "x"}), Catch::Contains("has been deleted"));
  CHECK(all_replies(in("2"), {{"GET", "k"}, {"SET", "k", "again"}}) == Words{kNil, kOk});
  CHECK_THAT(ask(second, {"GET", "k"}), Catch::Contains("has been deleted"));
  CHECK(last_reply(second, {{"SELECT", "2"}, {"GET", "k"}}) == bulk("again"));
}

TEST_CASE("the first write to an unused database number creates a keyspace like default", "[lazy keyspaces]") {
  Directory directory;
  ClusterRecord cluster{.uuid = std::string(16, 'u'), .ranges = 5, .level = kBuildLevel};
  const KeyspaceRecord chosen{
      .strategy = {}, .compression = storage::parse_compression("zstd"), .replication_factor = 1};
  REQUIRE(directory.apply(keyspace_row_key(), chosen.encode()));
  REQUIRE(directory.apply(node_row_key({1}), NodeRecord{{1}, std::string(16, 'n'), {}}.encode()));
  std::string range;
  sharding::encode(range, sharding::make_slot_range({1}, "default", {}, 0, sharding::kSlots - 1, {{{1}, {1}}}));
  REQUIRE(directory.apply(range_row_key({1}), range));
  const NodeOptions options;
  PlannerFacts facts;
  facts.self = {1};
  facts.directory = &directory;
  facts.settings = &options;
  const auto fill = [&](uint64_t number) {
    REQUIRE(directory.apply(cluster_row_key(), cluster.encode()));
    return plan_keyspace_for_database(number, facts);
  };
  const Result<DirectoryChange> change = fill(15);
  REQUIRE(change);
  KeyspaceRecord wanted = chosen;
  wanted.name = "db15";
  wanted.number = 15;
  wanted.ranges = 5;
  wanted.rebalancing = sharding::Rebalancing::kFixed;
  const auto& [id, record] = *change->keyspaces.begin();
  CHECK(record == wanted);
  CHECK(change->ranges.size() == 5);
  REQUIRE(directory.apply(keyspace_row_key(id), wanted.encode()));
  CHECK(fill(15).value().empty());

  CHECK_FALSE(fill(0));
  CHECK_FALSE(fill(16));
  cluster.whole = true;
  CHECK_FALSE(fill(1));
}
