// The leader of a keyspace's only range runs any command by itself, and a split in between changes no answer.
#include <catch2/catch.hpp>

#include "test/support/quiet_range.h"

namespace cairn::server {
namespace {

// A split at the middle slot parts the keys `a` and `b`.
struct SoleRange : test::QuietRange {
  SoleRange()
      : QuietRange([](size_t /*node*/, NodeOptions& options) {
          options.balance = false;
          options.ranges = 1;
        }) {
    h.run_for(3 * kSecond);
  }
  Session& any_client() { return client(GENERATE(true, false) ? leader() : follower()); }
  void begin_split() {
    nodes[0]->node->admin().submit_operator_request({.kind = Request::Kind::kSplit, .range = range, .slot = 8192},
                                                    false, [](const std::string& /*reply*/) {});
  }
  bool has_split() const {
    return std::ranges::all_of(nodes,
                               [](auto* one) { return one->node->directory().range_map().spans({}).size() == 2; });
  }
  void split() {
    begin_split();
    REQUIRE(h.run_until([&] { return has_split(); }));
    h.run_for(kSecond);
  }
  uint64_t transactions() const {
    uint64_t count = 0;
    for (const test::HarnessNode* one : nodes) count += one->node->admin().transactions().committed;
    return count;
  }
  static std::string text_reply(const std::string& text) {
    return "$" + std::to_string(text.size()) + "\r\n" + text + "\r\n";
  }
};

TEST_CASE_METHOD(SoleRange, "commands of several slots need no transaction in a sole range") {
  Session& session = any_client();
  const Commands commands{
      {"MSET", "a", "1", "b", "2"},
      {"EVAL", "redis.call('incr', 'a') return #redis.call('keys', '*') + redis.call('incr', 'b')", "0"},
      {"WATCH", "a", "b"},
      {"MULTI"},
      {"RENAME", "a", "c"},
      {"DEL", "b", "d"},
      {"CAIRN.ONCE", "token", "EXEC"}};
  send(session, commands);
  const Words got = replies(session, commands.size());
  CHECK(got[1] == ":5\r\n");
  CHECK(got[6] == "*2\r\n+OK\r\n:1\r\n");
  CHECK(transactions() == 0);
  CHECK_THAT(
      last_reply(session,
                 {{"TS.CREATE", "a"}, {"TS.CREATE", "b"}, {"TS.CREATERULE", "a", "b", "AGGREGATION", "sum", "1"}}),
      Catch::Contains("need one slot"));
}

TEST_CASE_METHOD(SoleRange, "a pipeline keeps its order while its sole range splits, and each write counts once") {
  Session& session = any_client();
  const Words count_both{"EVAL", "redis.call('incr', 'n') return redis.call('incr', 'b:n')", "0"};
  begin_split();
  Words wanted;
  for (int round = 0, after = 0; after < 5; ++round, after += has_split() ? 1 : 0) {
    const std::string value = std::to_string(round), count = std::to_string(round + 1);
    send(session, {{"MSET", "a", value, "b", value},
                   {"GET", "b"},
                   count_both,
                   {"GET", "n"},
                   {"SET", "a", "-"},
                   {"MGET", "a", "b"}});
    wanted.insert(wanted.end(), {"+OK\r\n", text_reply(value), ":" + count + "\r\n", text_reply(count), "+OK\r\n",
                                 "*2\r\n" + text_reply("-") + text_reply(value)});
    h.run_for(kMillisecond / 2);
    REQUIRE(round < 10'000);
  }
  CHECK(replies(session, wanted.size(), 60 * kSecond) == wanted);
  CHECK(transactions() > 0);
}

TEST_CASE_METHOD(SoleRange, "a client that is blocked on two slots stays so across a split, with its timeout") {
  Session &served = any_client(), &waiting = client(follower(1)), &pusher = client(leader());
  send(served, {{"BLMOVE", "a", "b", "LEFT", "LEFT", "0"}});
  send(waiting, {{"BLPOP", "c", "d", "8"}});
  h.run_for(4 * kSecond);
  split();
  CHECK(last_reply(pusher, {{"RPUSH", "a", "x"}}) == ":1\r\n");
  CHECK(replies(served, 1) == Words{text_reply("x")});
  CHECK(take(waiting).empty());
  CHECK(replies(waiting, 1, 4 * kSecond) == Words{"*-1\r\n"});
}

TEST_CASE_METHOD(SoleRange, "a client that is blocked on two slots is served before the pusher's next command") {
  if (GENERATE(false, true)) split();
  Session &blocked = client(*nodes.at(GENERATE(0U, 1U))), &pusher = client(*nodes[0]);
  send(blocked, {{"BLPOP", "a", "b", "0"}});
  h.run_for(kSecond);
  CHECK(last_reply(pusher, {{"RPUSH", "b", "job"}, {"LPOP", "b"}}) == "$-1\r\n");
  CHECK(replies(blocked, 1) == Words{"*2\r\n" + text_reply("b") + text_reply("job")});
  // The other key is not kept for a client that waits no longer.
  send(pusher, {{"RPUSH", "a", "next"}, {"LPOP", "a"}});
  CHECK(replies(pusher, 2, 50 * kMillisecond).back() == text_reply("next"));
}

TEST_CASE_METHOD(SoleRange, "a read that must be rerouted after a split does not block its connection") {
  Session& session = any_client();
  begin_split();
  for (int after = 0; after < 5; after += has_split() ? 1 : 0) {
    const Commands commands{{"MGET", "a", "b"}, {"MSET", "a", "1", "b", "1"}, {"EXISTS", "a", "b"}, {"GET", "b"}};
    send(session, commands);
    h.run_for(kMillisecond);
    REQUIRE(replies(session, commands.size()).back() == text_reply("1"));
  }
}

TEST_CASE_METHOD(SoleRange, "of two long scripts that each write only if KEYS finds nothing, exactly one writes") {
  const std::string script =
      "for i = 1, 300000 do end if #redis.call('keys', 'place:*') > 0 then return 0 end "
      "return redis.call('incr', KEYS[1])";
  Session &first = client(leader()), &second = client(follower());
  send(first, {{"EVAL", script, "1", "place:1"}});
  send(second, {{"EVAL", script, "1", "place:2"}});
  CHECK(replies(first, 1) != replies(second, 1));
  CHECK(last_reply(first, {{"DBSIZE"}}) == ":1\r\n");
}

TEST_CASE_METHOD(SoleRange, "INFO keyspace keeps all keys while the range splits and merges") {
  Session& session = any_client();
  last_reply(session, {{"SET", "a", "1"}, {"INFO", "keyspace"}, {"SET", "b", "1"}});  // That sum is outdated.
  h.run_for(kSecond);
  begin_split();
  REQUIRE(h.run_until([&] { return has_split(); }));
  for (int look = 0; look < 100; ++look) {
    if (look == 50) order({.kind = Request::Kind::kMerge, .range = range});
    REQUIRE_THAT(last_reply(session, {{"INFO", "keyspace"}}), Catch::Contains("db0:keys=2,"));
    h.run_for(10 * kMillisecond);
  }
  CHECK_FALSE(has_split());
}

}  // namespace
}  // namespace cairn::server
