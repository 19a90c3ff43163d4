// Transactions across ranges in a quiet cluster: the order of a connection, limits, and locks on whole ranges.
#include <catch2/catch.hpp>

#include "server/cluster/transactions/step_sender.h"
#include "test/support/quiet_range.h"

namespace cairn::server {
namespace {

// The keys `a` and `b` lie in different ranges.
struct SeveralRanges : test::QuietRange {
  SeveralRanges()
      : QuietRange([](size_t /*node*/, NodeOptions& options) {
          options.balance = false;
          options.ranges = 4;
        }) {
    h.run_for(3 * kSecond);
  }
  Session& any_client() { return client(*nodes.at(GENERATE(0U, 1U, 2U))); }
  Words pipeline(Session& session, const Commands& commands) {
    send(session, commands);
    return replies(session, commands.size());
  }
  static std::string bulk(const std::string& text) {
    return "$" + std::to_string(text.size()) + "\r\n" + text + "\r\n";
  }
  static Words sometimes_leaving(const std::string& other, const std::string& before = "") {
    return {"EVAL",
            before + " redis.call('SET', KEYS[1], 'first') if ARGV[1] ~= '' then redis.call('INCR', ARGV[1]) end", "1",
            "a", other};
  }
};

TEST_CASE_METHOD(SeveralRanges, "a script that leaves its slot for the first time is not overtaken on its key") {
  Session& session = any_client();
  const std::string work = GENERATE("", "for i = 1, 4e5 do end");
  REQUIRE(last_reply(session, {sometimes_leaving("", work)}) == "$-1\r\n");
  const Words got = pipeline(
      session, {{"SET", "a", "0"}, sometimes_leaving("b", work), {"GET", "a"}, {"SET", "a", "second"}, {"GET", "a"}});
  CHECK(got == Words{"+OK\r\n", "$-1\r\n", bulk("first"), "+OK\r\n", bulk("second")});
  CHECK(last_reply(session, {{"MGET", "a", "b"}}) == "*2\r\n" + bulk("second") + bulk("1"));
}

TEST_CASE_METHOD(SeveralRanges, "a script that leaves its slot keeps the consistency that it has asked for") {
  Session& session = client(*nodes[0]);
  REQUIRE(last_reply(session, {sometimes_leaving("")}) == "$-1\r\n");
  cut_off(*nodes[2]);
  h.run_for(5 * kSecond);
  Words everywhere = sometimes_leaving("b");
  everywhere.insert(everywhere.begin(), {"CAIRN.WITH", "ALL"});
  send(session, {everywhere, {"PING"}});
  CHECK_THAT(replies(session, 2, 60 * kSecond)[0], Catch::Contains("durability"));
}

// An attempt asserts that nobody on the loop looks at an evaluation which a background thread has.
TEST_CASE_METHOD(SeveralRanges, "a script that loses its locks begins again while its cancelled run is not over") {
  test::HarnessNode& origin = leader_of("b");
  test::HarnessNode& lost = leader_of("a");
  REQUIRE(&origin != &lost);
  const auto& retries = origin.node->shard(0).counters().transactions.retries;
  Session& session = client(origin);
  h.background_hangs = true;
  send(session, {{"EVAL", "for i = 1, 4e5 do end redis.call('INCR', 'found') return redis.call('INCR', KEYS[1])", "2",
                  "a", "b"}});
  h.run_for(kSecond);
  REQUIRE_FALSE(h.machine.background.idle());
  REQUIRE(retries.get() == 0);
  cut_off(lost);
  REQUIRE(h.run_until([&] { return retries.get() > 0; }));
  h.cut.clear();
  h.background_hangs = false;
  CHECK(replies(session, 1)[0] == ":1\r\n");
  CHECK(last_reply(session, {{"MGET", "a", "found"}}) == "*2\r\n" + bulk("1") + bulk("1"));
}

TEST_CASE_METHOD(SeveralRanges, "the transactions of one pipeline run in their order, and each has its own reply") {
  Session& session = any_client();
  Commands commands{{"MSET", "a", "0", "b", "0"}};
  Words expected{"+OK\r\n"};
  for (int round = 1; round <= 100; ++round) {
    const std::string number = std::to_string(round);
    commands.insert(commands.end(),
                    {{"MSET", "a", number, "b", "x"}, {"RENAME", "c", "b"}, {"RENAME", "a", "b"}, {"MGET", "a", "b"}});
    expected.insert(expected.end(), {"+OK\r\n", "-ERR no such key\r\n", "+OK\r\n", "*2\r\n$-1\r\n" + bulk(number)});
  }
  CHECK(pipeline(session, commands) == expected);
}

TEST_CASE_METHOD(SeveralRanges, "a message in an EXEC across ranges comes once, whichever range decides") {
  Session &subscriber = client(*nodes[0]), &session = any_client();
  REQUIRE_FALSE(last_reply(subscriber, {{"SUBSCRIBE", "news"}}).empty());
  h.run_for(kSecond);
  const std::string large = GENERATE("a", "b");  // its range is the anchor
  pipeline(session, {{"MULTI"},
                     {"MSET", "a", "", "b", ""},
                     {"APPEND", large, std::string(99, 'v')},
                     {"PUBLISH", "news", "1"},
                     {"EXEC"}});
  h.run_for(kSecond);
  pipeline(session, {{"PUBLISH", "news", "2"}});
  const Words messages = replies(subscriber, 2);
  CHECK_THAT(messages[0], Catch::EndsWith(bulk("1")));
  CHECK_THAT(messages[1], Catch::EndsWith(bulk("2")));
}

TEST_CASE_METHOD(SeveralRanges, "a client that waits in several ranges passes over a key that has got another type") {
  Session &waiter = any_client(), &other = client(*nodes[0]);
  send(waiter, {{"BLPOP", "a", "b", "0"}});
  h.run_for(kSecond);
  REQUIRE(last_reply(other, {{"SET", "a", "text"}}) == "+OK\r\n");
  CHECK(replies(waiter, 1, 9 * kSecond)[0].empty());
  REQUIRE(last_reply(other, {{"RPUSH", "b", "job"}}) == ":1\r\n");
  CHECK(replies(waiter, 1, 100 * kMillisecond)[0] == "*2\r\n" + bulk("b") + bulk("job"));
}

TEST_CASE_METHOD(SeveralRanges, "a transaction above its limits is refused, and holds nothing") {
  Session& session = client(*nodes[0]);
  CHECK_THAT(last_reply(session, {numbered({"SUNIONSTORE", "a"}, 100'000)}), Catch::Contains("may use 100000 keys"));
  send(session, {{"SET", "a", "1"}});
  CHECK(replies(session, 1, 100 * kMillisecond)[0] == "+OK\r\n");
  CHECK(last_reply(session, {numbered({"DEL", "a"}, 10'000)}) == ":1\r\n");  // in parts
}

TEST_CASE_METHOD(SeveralRanges, "no rule of time series spans two slots") {
  Session& session = client(*nodes[0]);
  pipeline(session, {{"TS.CREATE", "a"}, {"TS.CREATE", "b"}, {"TS.CREATE", "{a}sum"}});
  CHECK_THAT(last_reply(session, {{"TS.CREATERULE", "a", "b", "AGGREGATION", "sum", "10"}}),
             Catch::Contains("one slot"));
  CHECK(last_reply(session, {{"TS.CREATERULE", "a", "{a}sum", "AGGREGATION", "sum", "10"}}) == "+OK\r\n");
  CHECK_THAT(last_reply(session, {{"RENAME", "a", "c"}}), Catch::Contains("one slot"));
  CHECK(last_reply(session, {{"RENAME", "b", "c"}}) == "+OK\r\n");
}

TEST_CASE_METHOD(SeveralRanges, "cluster.cross_range: parts refuses keys of two slots, but for MGET and its kin") {
  nodes[0]->node->shard(0).router().hub().settings.cross_range_parts = true;
  const Words got = pipeline(client(*nodes[0]), {{"MSET", "a", "1", "b", "2"}, {"SET", "a", "1"}, {"MGET", "a", "b"}});
  CHECK_THAT(got[0], Catch::StartsWith("-CROSSSLOT"));
  CHECK(got[2] == "*2\r\n" + bulk("1") + "$-1\r\n");
}

TEST_CASE_METHOD(SeveralRanges, "a lock on a whole range holds all its keys, until it is released or its lease ends") {
  Session& session = any_client();
  const StepSender sender(nodes[0]->node->shard(0).range_router(), {}, AckGate());
  const std::string request = RowRequest{LockMode::kWholeRange}.encode();
  std::optional<RowAnswer> locked;
  sender.send(kLockStep, "a", {"\x01whole", {}, request, {}},
              [&](std::string_view reply) { locked = RowAnswer::decode(reply); });
  REQUIRE(h.run_until([&] { return locked.has_value(); }));
  CHECK(last_reply(session, {{"SET", "b", "1"}}) == "+OK\r\n");
  send(session, {{"SET", "{a}other", "1"}});
  CHECK(replies(session, 1, kSecond)[0].empty());
  const bool releases = GENERATE(true, false);
  if (releases) sender.send(kReleaseStep, "a", {"\x01whole", locked.value_or(RowAnswer()).token, {}, {}});
  CHECK(replies(session, 1, releases ? 100 * kMillisecond : kLockLease)[0] == "+OK\r\n");
}

TEST_CASE_METHOD(SeveralRanges, "a lock step that was sent twice does not wait for its own lock") {
  const StepSender sender(nodes[0]->node->shard(0).range_router(), {}, AckGate());
  const std::string request = RowRequest{LockMode::kExclusive}.encode();
  const std::array<std::string_view, 1> keys{"a"};
  std::vector<std::string> tokens;
  for (int copy = 0; copy < 2; ++copy) {
    sender.send(kLockStep, "a", {"\x01twice", {}, request, keys}, [&](std::string_view reply) {
      tokens.push_back(RowAnswer::decode(reply).value_or(RowAnswer()).token);
    });
    send(client(leader_of("a")), {{"SET", "a", "1"}});
    h.run_for(300 * kMillisecond);
  }
  REQUIRE(tokens.size() == 2);
  CHECK_FALSE(tokens[0].empty());
  CHECK(tokens[1] == tokens[0]);
}

}  // namespace
}  // namespace cairn::server
