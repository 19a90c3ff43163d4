// Flushes and swaps of databases beside long commands, in whole nodes.
#include <catch2/catch.hpp>

#include "test/support/quiet_range.h"

namespace cairn::server {
namespace {

struct Databases : test::QuietRange {
  Session& in_database(int number) {
    Session& session = client(leader());
    REQUIRE(ask(session, {"SELECT", std::to_string(number)}) == "+OK\r\n");
    return session;
  }
  uint64_t evaluations() { return leader().node->data_plane().counters().replica.evaluations.get(); }
  // Lets the background take one step between two flushes, until the session has a reply.
  void flush_until_answered(Session& flusher, Session& session) {
    for (int flushes = 0; session.output().empty(); ++flushes) {
      REQUIRE(flushes < 1000);
      h.background_hangs = true;
      send(flusher, {{"FLUSHDB"}});
      const bool flushed = !replies(flusher, 1, 5 * kMillisecond)[0].empty();
      h.background_hangs = false;
      if (flushed) h.machine.settle();
      if (!flushed) REQUIRE(replies(flusher, 1)[0] == "+OK\r\n");
    }
  }

  Session &zero = in_database(0), &one = in_database(1), &two = in_database(2);
};

// The keyspace is not whole, so a flush clears the rows of its range and gives the database no new prefix.
struct ClearedRange : test::QuietRange {
  ClearedRange()
      : QuietRange([](size_t node, NodeOptions& options) {
          small_limits(node, options);
          options.whole = false;
          options.ranges = 1;
          options.store.hot_row_bytes = 0;
          options.failures.lease_reads = true;  // The flush must not first wait for a read of the system range.
        }) {}
  // The flush overtakes a command of the writer, which continues while the flush is not committed yet. Returns the
  // reply to that command.
  std::string reply_after_flush() {
    Session& flusher = client(leader());
    h.frame_delay = 5 * kMillisecond;
    send(flusher, {{"FLUSHALL"}});
    h.run_for(kMillisecond);
    REQUIRE(writer.output().empty());
    h.background_hangs = false;
    REQUIRE(replies(flusher, 1)[0] == "+OK\r\n");
    return replies(writer, 1)[0];
  }

  const ReplicaMetrics& metrics = leader().node->data_plane().counters().replica;
  Session& writer = client(leader());
};

TEST_CASE_METHOD(Databases,
                 "a transaction with SWAPDB or FLUSHDB also works with long strings, many rows and long scripts") {
  const std::string text(3000, 'v');
  const Words change = GENERATE(Words{"SWAPDB", "0", "1"}, Words{"FLUSHDB"});
  REQUIRE(ask(zero, {"SET", "old", "v"}) == "+OK\r\n");
  SECTION("long strings") {
    CHECK(last_reply(zero, {{"MULTI"}, change, {"SET", "k", text}, {"APPEND", "k", text}, {"EXEC"}}) ==
          "*3\r\n+OK\r\n+OK\r\n:6000\r\n");
  }
  SECTION("many rows") {
    CHECK(last_reply(zero, {{"MULTI"}, change, numbered({"SADD", "k"}, 20000), {"EXEC"}}) == "*2\r\n+OK\r\n:20000\r\n");
  }
  SECTION("a long script, which leaves the loop") {
    h.background_hangs = true;
    CHECK(last_reply(zero, {{"MULTI"}, change, long_script("return redis.call('INCR', KEYS[1])", "k"), {"EXEC"}})
              .empty());
    CHECK(ask(two, {"SET", "beside", "v"}) == "+OK\r\n");
    h.background_hangs = false;
    CHECK(replies(zero, 1)[0] == "*2\r\n+OK\r\n:1\r\n");
    CHECK(ask(two, {"KEYS", "*"}) == test::request({"beside"}));
  }
  CHECK(ask(zero, {"KEYS", "*"}) == test::request({"k"}));
  CHECK(ask(one, {"EXISTS", "old"}) == (change[0] == "SWAPDB" ? ":1\r\n" : ":0\r\n"));
}

TEST_CASE_METHOD(Databases, "a long first write to a database survives a concurrent flush or swap of another one") {
  const bool swaps = GENERATE(false, true);
  // The change comes after each number of turns, until the write is over before it.
  for (int turns = 0, over = 0; over == 0; turns += 1 + turns / 16) {
    CAPTURE(swaps, turns);
    REQUIRE(last_reply(zero, {{"FLUSHALL"}, {"SET", "before", "v"}}) == "+OK\r\n");
    send(one, {numbered({"SADD", "set"}, 200)});
    for (int turn = 0; turn < turns; ++turn) h.step();
    over = one.output().empty() ? 0 : 1;
    REQUIRE(last_reply(zero, {swaps ? Words{"SWAPDB", "0", "2"} : Words{"FLUSHDB"}, {"SET", "after", "v"}}) ==
            "+OK\r\n");
    REQUIRE(replies(one, 1)[0] == ":200\r\n");
    REQUIRE(ask(one, {"SINTERCARD", "1", "set"}) == ":200\r\n");
    REQUIRE(ask(zero, {"KEYS", "*"}) == test::request({"after"}));
    REQUIRE(ask(two, {"EXISTS", "before"}) == (swaps ? ":1\r\n" : ":0\r\n"));
  }
}

TEST_CASE_METHOD(Databases, "the first write of a database does not undo a long flush or swap that is not applied yet",
                 "[flush-takes-other-database]") {
  const bool swaps = GENERATE(false, true);
  REQUIRE(ask(zero, {"SET", "before", "v"}) == "+OK\r\n");
  const consensus::ReplicatedLog& log = replica(leader()).core();
  const LogIndex before = log.last_index();
  h.frame_delay = 5 * kMillisecond;
  const Words change = swaps ? Words{"SWAPDB", "0", "2"} : Words{"FLUSHDB"};
  send(zero, {{"MULTI"}, change, long_script("return redis.call('INCR', KEYS[1])", "after"), {"EXEC"}});
  REQUIRE(h.run_until([&] { return log.last_index() > before; }));
  REQUIRE(log.commit_index() == before);
  REQUIRE(ask(one, {"SET", "first", "v"}) == "+OK\r\n");
  REQUIRE(replies(zero, 4).back() == "*2\r\n+OK\r\n:1\r\n");
  CHECK(ask(zero, {"KEYS", "*"}) == test::request({"after"}));
  CHECK(ask(one, {"KEYS", "*"}) == test::request({"first"}));
  CHECK(ask(two, {"EXISTS", "before"}) == (swaps ? ":1\r\n" : ":0\r\n"));
}

TEST_CASE_METHOD(Databases, "a flush of another database does not make a long command begin again") {
  REQUIRE(ask(one, {"SET", "k", "v"}) == "+OK\r\n");
  h.background_hangs = true;
  send(zero, {long_script("return redis.call('INCR', KEYS[1])", "n")});
  h.run_for(10 * kMillisecond);
  REQUIRE(ask(one, {"FLUSHDB"}) == "+OK\r\n");
  const uint64_t before = evaluations();
  h.background_hangs = false;
  CHECK(replies(zero, 1)[0] == ":1\r\n");
  CHECK(evaluations() == before);
}

TEST_CASE_METHOD(Databases, "flushes of its own database do not starve a long command") {
  send(one, {numbered({"SADD", "set"}, 1000)});
  flush_until_answered(in_database(1), one);
  CHECK(replies(one, 1)[0] == ":1000\r\n");
}

TEST_CASE_METHOD(ClearedRange, "a long string is written again if a flush deletes its first chunks",
                 "[chunks-survive-clear]") {
  const uint64_t before = metrics.chunk_bytes.get();
  send(writer, {{"SET", "k", "head" + std::string(50'000, 'v')}});
  REQUIRE(h.run_until([&] { return metrics.chunk_bytes.get() > before; }));
  REQUIRE(reply_after_flush() == "+OK\r\n");
  CHECK(ask(writer, {"GETRANGE", "k", "0", "3"}) == test::bulk("head"));
}

TEST_CASE_METHOD(ClearedRange, "a row that comes from disk after a flush does not bring its key back",
                 "[fetched-row-survives-clear]") {
  REQUIRE(ask(writer, {"SET", "k", "10"}) == "+OK\r\n");
  replica(leader()).tablet().flush();
  h.run_for(kSecond);
  h.fs.set_cold(true);
  h.background_hangs = true;
  const uint64_t fetches = metrics.row_fetches.get();
  send(writer, {{"INCR", "k"}});
  REQUIRE(h.run_until([&] { return metrics.row_fetches.get() > fetches; }));
  CHECK(reply_after_flush() == ":1\r\n");
}

TEST_CASE_METHOD(Databases, "WATCH notices a swap that a second one has undone") {
  const std::string other = GENERATE("0", "2");
  REQUIRE(ask(zero, {"WATCH", "k"}) == "+OK\r\n");
  REQUIRE(last_reply(one, {{"SWAPDB", "1", other}, {"SWAPDB", "1", other}}) == "+OK\r\n");
  CHECK(last_reply(zero, {{"MULTI"}, {"INCR", "k"}, {"EXEC"}}) == (other == "0" ? "*-1\r\n" : "*1\r\n:1\r\n"));
}

TEST_CASE_METHOD(Databases, "database 0 is not swapped beside a prefix rule", "[fence-ignored]") {
  REQUIRE(ask(one, {"SET", "log:old", "v"}) == "+OK\r\n");
  create_keyspace({.strategy = {}, .rules = {{.prefix = "log:"}}});
  CHECK_THAT(ask(zero, {"SWAPDB", "1", "0"}), Catch::StartsWith("-ERR database 0 cannot be swapped"));
  CHECK_THAT(last_reply(zero, {{"MULTI"}, {"SWAPDB", "0", "1"}, {"EXEC"}}), Catch::Contains("cannot be swapped"));
  CHECK(ask(zero, {"SWAPDB", "1", "2"}) == "+OK\r\n");
  CHECK(ask(two, {"EXISTS", "log:old"}) == ":1\r\n");
}

TEST_CASE_METHOD(Databases, "a transaction that a prefix rule keeps from another database changes nothing") {
  create_keyspace({.strategy = {}, .rules = {{.prefix = "log:"}}});
  REQUIRE(ask(zero, {"MSET", "k", "zero", "log:a", "zero"}) == "+OK\r\n");
  REQUIRE(ask(one, {"MSET", "k", "one", "log:b", "one"}) == "+OK\r\n");
  const auto error_of = [this](Session& session, Commands commands) {
    commands.insert(commands.begin(), Words{"MULTI"});
    commands.push_back({"EXEC"});
    return last_reply(session, commands);
  };
  const auto unreachable = Catch::Matchers::Matches("-.*cannot reach.*\r\n");
  CHECK_THAT(error_of(zero, {{"COPY", "log:a", "log:a", "DB", "1"}, {"DEL", "log:a"}}), unreachable);
  CHECK_THAT(error_of(zero, {{"DEL", "log:a"}, {"MOVE", "k", "2"}}), unreachable);
  CHECK_THAT(error_of(zero, {{"DEL", "k"}, {"KEYS", "*"}, {"MOVE", "k", "2"}}), unreachable);
  CHECK_THAT(error_of(zero, {{"DEL", "k"}, {"SWAPDB", "2", "3"}, {"KEYS", "*"}}), unreachable);
  CHECK_THAT(ask(zero, {"EVAL", "redis.call('DEL', KEYS[1]) redis.pcall('MOVE', KEYS[1], 1)", "1", "log:a"}),
             unreachable);
  CHECK_THAT(error_of(one, {{"SWAPDB", "0", "1"}, {"FLUSHDB"}}),
             Catch::StartsWith("-ERR database 0 cannot be swapped"));
  CHECK_THAT(ask(one, {"COPY", "k", "log:a", "DB", "0", "REPLACE"}), Catch::StartsWith("-CROSSSLOT"));
  CHECK_THAT(error_of(one, {{"DEL", "k"}, {"MOVE", "log:b", "0"}}), Catch::StartsWith("-CROSSSLOT"));
  CHECK(ask(zero, {"MGET", "k", "log:a"}) == test::request({"zero", "zero"}));
  CHECK(ask(one, {"MGET", "k", "log:b"}) == test::request({"one", "one"}));
}

TEST_CASE("keys behind a prefix rule are in database 0 for commands that name it") {
  const bool is_whole = GENERATE(false, true);
  test::QuietRange c([=](size_t /*node*/, NodeOptions& options) { options.whole = is_whole; });
  c.create_keyspace({.strategy = {}, .rules = {{.prefix = "log:"}}});
  Session& session = c.client(*c.nodes[0]);
  REQUIRE(c.ask(session, {"SET", "log:{t}a", "v"}) == "+OK\r\n");
  CHECK(c.ask(session, {"COPY", "log:{t}a", "log:{t}b", "DB", "0"}) == ":1\r\n");
  CHECK(c.last_reply(session, {{"MULTI"}, {"COPY", "log:{t}a", "log:{t}c", "DB", "0"}, {"EXEC"}}) == "*1\r\n:1\r\n");
  CHECK(c.ask(session, {"EVAL", "return redis.call('COPY', KEYS[1], KEYS[2], 'DB', 0)", "2", "log:{t}a", "log:{t}d"}) ==
        ":1\r\n");
  CHECK(c.ask(session, {"COPY", "log:{t}a", "e", "DB", "0"}) == ":1\r\n");
  CHECK_THAT(c.ask(session, {"MOVE", "log:{t}a", "0"}), Catch::Contains("are the same"));
  CHECK(c.ask(session, {"DBSIZE"}) == ":5\r\n");
  // Where SELECT fails in every script, a rule does not change how it fails.
  const std::string caught = c.ask(session, {"EVAL", "redis.pcall('SELECT', 1) return 7", "2", "a", "log:a"});
  CHECK(caught.starts_with(is_whole ? "-ERR" : ":7"));
}

TEST_CASE("beside a SELECT, a script behind a prefix rule keeps the rights of database 0, and lists no other keys") {
  const bool is_whole = GENERATE(false, true);
  test::QuietRange c([=](size_t /*node*/, NodeOptions& options) { options.whole = is_whole; });
  c.create_keyspace({.strategy = {}, .number = 16, .rules = {{.prefix = "log:"}}});
  Session& session = c.client(*c.nodes[0]);
  REQUIRE(c.last_reply(session, {{"SELECT", "16"}, {"SET", "secret", "v"}, {"SELECT", "0"}}) == "+OK\r\n");
  const auto before_select = [&](const std::string& script) {
    return c.last_reply(session, {{"MULTI"}, {"EVAL", script, "1", "log:a"}, {"SELECT", "1"}, {"EXEC"}});
  };
  CHECK_THAT(before_select("return redis.call('KEYS', 's*')"),
             Catch::Matchers::Matches("-CROSSSLOT.*cannot reach.*\r\n"));

  REQUIRE(c.ask(session, {"ACL", "SETUSER", "app", "on", ">word", "~*", "+@all", "db=0,1"}) == "+OK\r\n");
  REQUIRE(c.last_reply(session, {{"AUTH", "app", "word"}, {"SELECT", "0"}}) == "+OK\r\n");
  CHECK(before_select("return redis.call('INCR', KEYS[1])") == "*2\r\n:1\r\n+OK\r\n");
}

TEST_CASE_METHOD(Databases,
                 "series of any slots get a rule in a transaction that also has a key behind a prefix rule") {
  create_keyspace({.strategy = {}, .rules = {{.prefix = "log:"}}});
  REQUIRE(last_reply(zero, {{"TS.CREATE", "raw"}, {"TS.CREATE", "hourly"}}) == "+OK\r\n");
  const Words link{"TS.CREATERULE", "raw", "hourly", "AGGREGATION", "avg", "3600000"};
  CHECK(last_reply(zero, {{"MULTI"}, link, {"INCR", "log:a"}, {"EXEC"}}) == "*2\r\n+OK\r\n:1\r\n");
}

TEST_CASE_METHOD(Databases, "EXEC does not take a key that was watched in another database for changed") {
  create_keyspace({.strategy = {}, .number = 16});
  const Words ping{"EVAL", "return redis.call('PING')", "0"};
  CHECK(last_reply(two, {{"SELECT", "16"}, {"WATCH", "k", "a", "b"}, {"SELECT", "0"}, {"MULTI"}, ping, {"EXEC"}}) ==
        "*1\r\n+PONG\r\n");
}

TEST_CASE_METHOD(Databases, "a transaction behind a prefix rule is refused if it watches another database") {
  create_keyspace({.strategy = {}, .number = 16, .rules = {{.prefix = "log:"}}});
  const auto [number, key] = GENERATE(table<std::string, std::string>({{"1", "log:a"}, {"16", "k"}}));
  REQUIRE(last_reply(one, {{"SELECT", number}, {"WATCH", "k"}, {"SELECT", "0"}, {"MULTI"}}) == "+OK\r\n");
  CHECK_THAT(ask(one, {"SET", key, "v"}), Catch::StartsWith("-CROSSSLOT"));
  CHECK_THAT(ask(one, {"EXEC"}), Catch::StartsWith("-EXECABORT"));
  REQUIRE(last_reply(one, {{"SELECT", number}, {"WATCH", "k"}, {"SELECT", "0"}, {"UNWATCH"}}) == "+OK\r\n");
  CHECK(last_reply(one, {{"WATCH", "k", "log:a"}, {"MULTI"}, {"SET", "log:a", "v"}, {"EXEC"}}) == "*1\r\n+OK\r\n");
}

TEST_CASE_METHOD(Databases, "a key keeps its first WATCH, even if that has named keys of two keyspaces") {
  create_keyspace({.strategy = {}, .rules = {{.prefix = "log:"}}});
  const std::string key = GENERATE("k", "log:a");
  REQUIRE(ask(zero, {"WATCH", "k", "log:a"}) == "+OK\r\n");
  REQUIRE(last_reply(one, {{"SELECT", "0"}, {"INCR", key}}) == ":1\r\n");
  CHECK(last_reply(zero, {{"WATCH", key}, {"MULTI"}, {"SET", "result", "v"}, {"EXEC"}}) == "*-1\r\n");
}

TEST_CASE_METHOD(Databases, "a WATCH across keyspaces does not take the commands of another database to database 0") {
  create_keyspace({.strategy = {}, .rules = {{.prefix = "log:"}}});
  const Words command = GENERATE(Words{"EVAL", "return redis.call('SET', 'k', 'v')", "0"}, Words{"KEYS", "*"});
  CHECK_THAT(last_reply(zero, {{"WATCH", "k", "log:a"}, {"SELECT", "1"}, {"MULTI"}, command, {"EXEC"}}),
             Catch::StartsWith("-CROSSSLOT"));
  CHECK(last_reply(zero, {{"SELECT", "0"}, {"EXISTS", "k"}}) == ":0\r\n");
}

TEST_CASE_METHOD(Databases, "a transaction that lists an eventually consistent keyspace changes nothing") {
  create_keyspace(
      {.strategy = {}, .rules = {{.prefix = "log:"}}, .replication = {.protocol = consensus::Protocol::kQuorum}});
  CHECK_THAT(last_reply(zero, {{"MULTI"}, {"SET", "k", "v"}, {"KEYS", "*"}, {"EXEC"}}),
             Catch::StartsWith("-CROSSSLOT"));
  CHECK(ask(zero, {"EXISTS", "k"}) == ":0\r\n");
}

TEST_CASE_METHOD(Databases, "a queued FLUSHDB names the prefix rule as the cause, also behind a listing") {
  create_keyspace({.strategy = {}, .rules = {{.prefix = "log:"}}});
  CHECK_THAT(last_reply(zero, {{"MULTI"}, {"KEYS", "*"}, {"FLUSHDB"}}), Catch::Contains("while a prefix rule"));
}

}  // namespace
}  // namespace cairn::server
