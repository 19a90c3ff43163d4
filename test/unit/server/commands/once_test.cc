// CAIRN.ONCE through a session over rows in memory. test/process/faults/run_exactly_once.py has it with several nodes.
#include <catch2/catch.hpp>

#include "server/commands/once.h"
#include "server/commands/rows/row_class.h"
#include "server/commands/rows/row_format.h"
#include "server/lua/vm/engine.h"
#include "sharding/token_keys.h"
#include "test/support/replies.h"
#include "test/support/session_harness.h"

using namespace cairn;
using namespace cairn::server;
using cairn::test::bulk;
using cairn::test::request;
using cairn::test::rows_of;
using cairn::test::SessionHarness;

namespace {
using Words = std::vector<std::string>;
constexpr const char* kOtherCommand = "-ERR the token has been used for another command; nothing was changed\r\n";

std::string once(SessionHarness& h, const std::string& token, Words words) {
  words.insert(words.begin(), {"CAIRN.ONCE", token});
  return h(words);
}

std::string exec_once(SessionHarness& h, const std::string& token, const std::vector<Words>& commands) {
  h({"MULTI"});
  for (const Words& words : commands) h(words);
  return once(h, token, {"EXEC"});
}
}  // namespace

TEST_CASE("CAIRN.ONCE gives a repetition the first reply") {
  SessionHarness h;
  h.sink.rows.cold = GENERATE(false, true);
  CHECK(once(h, "t", {"INCR", "k"}) == ":1\r\n");
  CHECK(once(h, "u", {"INCR", "k"}) == ":2\r\n");
  CHECK(once(h, "t", {"incr", "k"}) == ":1\r\n");
  CHECK(once(h, "t", {"DECR", "k"}) == kOtherCommand);
  CHECK(h({"GET", "k"}) == bulk("2"));
  CHECK(once(h, "t", {"INCR", "other"}) == ":1\r\n");  // a token belongs to its key
  CHECK(h({"DEL", "k"}) == ":1\r\n");
  CHECK(once(h, "u", {"INCR", "k"}) == ":2\r\n");
  CHECK(h({"EXISTS", "k"}) == ":0\r\n");
  CHECK(h({"FLUSHALL"}) == kOk);
  CHECK(once(h, "u", {"INCR", "k"}) == ":1\r\n");
  CHECK(once(h, "words", {"RPUSH", "l", "ab", "c"}) == ":2\r\n");
  CHECK(once(h, "words", {"RPUSH", "l", "a", "bc"}) == kOtherCommand);
}

TEST_CASE("CAIRN.ONCE keeps the reply of a command that changes nothing, and is no key") {
  SessionHarness h;
  CHECK(once(h, "t", {"LPOP", "l"}) == kNil);
  CHECK(h({"DBSIZE"}) == ":0\r\n");
  CHECK(h({"SCAN", "0"}) == "*2\r\n" + bulk("0") + "*0\r\n");
  CHECK(h({"RANDOMKEY"}) == kNil);
  h({"RPUSH", "l", "x"});
  CHECK(once(h, "t", {"LPOP", "l"}) == kNil);
  const std::string wrong_type = once(h, "u", {"INCR", "l"});
  CHECK(wrong_type.starts_with("-WRONGTYPE"));
  h({"DEL", "l"});
  CHECK(once(h, "u", {"INCR", "l"}) == wrong_type);
}

TEST_CASE("CAIRN.ONCE stores the documented row, which expires a day after the last attempt") {
  SessionHarness h;
  const uint64_t end_ms = h.sink.rows.now + 86'400'000;
  CHECK(once(h, "tM", {"DEL", "k"}) == ":0\r\n");
  REQUIRE(rows_of(h) == 1);
  const auto [row_key, value] = *h.sink.rows.rows().begin();
  const std::string meta = meta_key_of({}, "k"), prefix = meta.substr(0, meta.size() - 1);
  CHECK(row_key == prefix + "A" + std::string(8, '\0') + "tM");
  CHECK(value.front() == 'B');
  CHECK(value.substr(25) == "\x02:0\r\n");
  CHECK(row_expiry(row_key, value) == end_ms);
  CHECK(row_expiry(prefix + "E" + std::string(12, '\1'), value) == 0);  // a field may have these bytes
  CHECK(!classify_row_for_key_stats(row_key, value).counted);
  CHECK(sharding::meta_row_behind(row_key) == meta);
  CHECK(sharding::changed_key_of(row_key).empty());
  CHECK(sharding::changed_key_of(meta) == prefix);
  h({"SET", "k", "v"});
  h.sink.rows.now = end_ms + 1;  // The range may have been down, so the row is valid for as long as it exists.
  CHECK(once(h, "tM", {"DEL", "k"}) == ":0\r\n");
  CHECK(row_expiry(row_key, h.sink.rows.rows().at(row_key)) == end_ms + 1 + 86'400'000);
}

TEST_CASE("in a transaction CAIRN.ONCE may prefix only EXEC, whose repetition gets the first reply") {
  SessionHarness h;
  h.sink.rows.cold = GENERATE(false, true);
  const std::vector<Words> commands{{"PING"}, {"INCR", "k"}, {"BLPOP", "{k}l", "0"}};
  const std::string reply = "*3\r\n+PONG\r\n:1\r\n*-1\r\n";
  CHECK(exec_once(h, "t", commands) == reply);
  h({"WATCH", "k"});
  CHECK(once(h, "u", {"INCR", "k"}) == ":2\r\n");
  CHECK(exec_once(h, "t", commands) == reply);  // whatever became of watched keys
  CHECK(exec_once(h, "u", {{"INCR", "k"}}) == kOtherCommand);
  h({"WATCH", "k"});
  CHECK(once(h, "v", {"INCR", "k"}) == ":3\r\n");  // the watch goes on
  CHECK(exec_once(h, "w", commands) == "*-1\r\n");
  CHECK(exec_once(h, "w", commands) == "*-1\r\n");
  CHECK(h({"GET", "k"}) == bulk("3"));
  CHECK(once(h, "t", {"EXEC"}) == "-ERR EXEC without MULTI\r\n");
  CHECK(exec_once(h, "x", {{"PING"}}) == "-EXECABORT a transaction without a key cannot have a token\r\n");
  CHECK(exec_once(h, "", commands).starts_with("-EXECABORT Transaction discarded because of: a token has"));
  h({"MULTI"});
  CHECK(once(h, "y", {"INCR", "k"}) == "-ERR in a transaction CAIRN.ONCE stands only before EXEC\r\n");
  CHECK(h({"EXEC"}).starts_with("-EXECABORT"));
}

TEST_CASE("CAIRN.SETTLE gives the reply of an EXEC that has run, and keeps any other from running") {
  const std::string aborted = "-ABORTED the command of this token has not run, and will not run\r\n";
  const std::vector<Words> commands{{"SET", "k", "90"}, {"SET", "{k}other", "10"}};
  SessionHarness h;
  h.sink.rows.cold = GENERATE(false, true);
  h({"SET", "k", "100"});
  h({"WATCH", "k"});
  SECTION("its reply was lost") {
    const std::string reply = exec_once(h, "t", commands);
    CHECK(reply == "*2\r\n+OK\r\n+OK\r\n");
    CHECK(h({"CAIRN.SETTLE", "k", "t"}) == reply);
    CHECK(exec_once(h, "t", commands) == reply);
    h({"HELLO", "3"});
    CHECK(h({"CAIRN.SETTLE", "k", "t"}).starts_with("-ERR the command of this token has run"));
  }
  SECTION("its watched key had changed") {
    h({"INCR", "k"});
    CHECK(exec_once(h, "t", commands) == "*-1\r\n");
    CHECK(h({"CAIRN.SETTLE", "k", "t"}) == "*-1\r\n");
  }
  SECTION("it has not arrived, and arrives late") {
    CHECK(h({"CAIRN.SETTLE", "k", "t"}) == aborted);
    CHECK(exec_once(h, "t", commands) == aborted);
    h({"HELLO", "3"});
    CHECK(h({"CAIRN.SETTLE", "k", "t"}) == aborted);
    CHECK(once(h, "t", {"INCR", "k"}) == aborted);
    CHECK(h({"GET", "k"}) == bulk("100"));
  }
  SECTION("the token is none") {
    CHECK(h({"CAIRN.SETTLE", "k", ""}) == "-ERR a token has 1 to 128 bytes\r\n");
    CHECK(h({"CAIRN.SETTLE", "k", std::string(kTokenBytesMax + 1, 't')}) == "-ERR a token has 1 to 128 bytes\r\n");
  }
}

TEST_CASE("CAIRN.ONCE takes EVAL and EVALSHA for the same command") {
  SessionHarness h;
  const std::string script = "return redis.call('INCR', KEYS[1])", sha = lua::sha1_hex(script);
  CHECK(once(h, "t", {"EVALSHA", sha, "1", "k"}).starts_with("-NOSCRIPT"));
  CHECK(rows_of(h) == 0);
  CHECK(once(h, "t", {"EVAL", script, "1", "k"}) == ":1\r\n");
  CHECK(once(h, "t", {"EVALSHA", sha, "1", "k"}) == ":1\r\n");
  CHECK(h({"SCRIPT", "FLUSH"}) == kOk);
  CHECK(once(h, "t", {"EVALSHA", sha, "1", "k"}) == ":1\r\n");
  CHECK(once(h, "t", {"EVAL", script + " ", "1", "k"}) == kOtherCommand);
  CHECK_THAT(h({"EVAL", "return redis.call('CAIRN.ONCE', 'u', 'INCR', 'k')", "1", "k"}),
             Catch::Contains("not allowed from script"));
}

TEST_CASE("a repetition of CAIRN.ONCE in another RESP version gets an error instead of the stored reply") {
  SessionHarness h;
  CHECK(once(h, "t", {"ZINCRBY", "z", "1.5", "m"}) == bulk("1.5"));
  h({"HELLO", "3"});
  CHECK(once(h, "t", {"ZINCRBY", "z", "1.5", "m"}) ==
        "-ERR the command of this token has run; repeat it after HELLO 2 to get its reply\r\n");
  CHECK(h({"ZSCORE", "z", "m"}) == ",1.5\r\n");
}

TEST_CASE("the key of MEMORY USAGE can be the first key of a transaction with a token") {
  SessionHarness h;
  h({"MULTI"});
  h({"MEMORY", "USAGE", "{k}a"});
  h({"INCR", "{k}b"});
  const std::string reply = once(h, "t", {"EXEC"});
  CHECK(reply == "*2\r\n$-1\r\n:1\r\n");
  CHECK(h({"CAIRN.SETTLE", "{k}a", "t"}) == reply);
}

TEST_CASE("CAIRN.ONCE refuses before anything changes") {
  SessionHarness h;
  const std::string keyless = " cannot have a token: it reads or writes no key that it names\r\n";
  CHECK(once(h, "", {"INCR", "k"}) == "-ERR a token has 1 to 128 bytes\r\n");
  CHECK(once(h, std::string(129, 't'), {"INCR", "k"}) == "-ERR a token has 1 to 128 bytes\r\n");
  CHECK(once(h, "t", {"PING"}) == "-ERR PING" + keyless);
  CHECK(once(h, "t", {"MULTI"}) == "-ERR MULTI" + keyless);
  CHECK(once(h, "t", {"WATCH", "k"}) == "-ERR WATCH" + keyless);
  CHECK(once(h, "t", {"SPUBLISH", "c", "m"}) == "-ERR SPUBLISH" + keyless);
  CHECK(once(h, "t", {"EVAL", "return 1", "0"}) == "-ERR EVAL" + keyless);
  CHECK(once(h, "t", {"FLUSHALL"}) == "-ERR FLUSHALL cannot have a token: it concerns all keys\r\n");
  CHECK(once(h, "t", {"BLPOP", "l", "0"}).starts_with("-ERR BLPOP cannot have a token: it blocks"));
  CHECK(once(h, "t", {"XREAD", "BLOCK", "1", "STREAMS", "s", "0"}).starts_with("-ERR XREAD cannot have a token"));
  CHECK(once(h, "t", {"NOSUCH"}).starts_with("-ERR unknown command 'NOSUCH'"));
  CHECK(once(h, "t", {"INCR"}) == "-ERR wrong number of arguments for 'incr' command\r\n");
  CHECK(once(h, "t", {}) == "-ERR wrong number of arguments for 'cairn.once' command\r\n");
  CHECK(once(h, "t", {"CAIRN.ONCE", "u", "INCR", "k"}).starts_with("-ERR CAIRN.ONCE stands once"));
  CHECK(once(h, "t", {"CAIRN.WITH", "ALL", "INCR", "k"}).starts_with("-ERR CAIRN.ONCE stands once"));
  CHECK(rows_of(h) == 0);
  h({"SET", "long", std::string(kTokenReplyBytesMax, 'x')});
  CHECK(once(h, "t", {"GETDEL", "long"}) ==
        "-ERR CAIRN.ONCE keeps a reply of at most 1048576 bytes; nothing was changed\r\n");
  CHECK(once(h, "t", {"DEL", "long"}) == ":1\r\n");
  CHECK(once(h, std::string(128, 't'), {"XREAD", "STREAMS", "s", "0"}) == "*-1\r\n");
}

TEST_CASE("CAIRN.ONCE needs the password, and waits in a pause of writes") {
  SessionHarness h({}, "secret");
  CHECK(once(h, "t", {"GET", "k"}).starts_with("-NOAUTH"));
  h({"AUTH", "secret"});
  h({"CLIENT", "PAUSE", "1000", "WRITE"});
  CHECK(once(h, "t", {"GET", "k"}).empty());
  CHECK(rows_of(h) == 0);
}

TEST_CASE("CAIRN.ONCE does not stall a pipeline, and works after CAIRN.WITH") {
  SessionHarness h;
  h.sink.late = true;
  const Words with{"CAIRN.WITH", "ALL", "CAIRN.ONCE", "t"};
  Words incr = with, exec = with;
  incr.insert(incr.end(), {"INCR", "k"});
  exec.back() = "u";
  exec.emplace_back("EXEC");
  h.bytes(request(incr) + request(incr) + request({"MULTI"}) + request({"INCR", "k"}) + request(exec));
  REQUIRE(h.sink.queue.size() == 3);
  for (const auto& late : h.sink.queue) CHECK(late.where.consistency == Consistency::kAll);
  h.hand_over_all();
  CHECK(h.take() == ":1\r\n:1\r\n+OK\r\n+QUEUED\r\n*1\r\n:2\r\n");
}
