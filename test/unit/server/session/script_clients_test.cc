// Connections count, pause and keep scripts, and they are answered while their replies are off.
#include <catch2/catch.hpp>

#include "server/call/outcome.h"
#include "test/support/test_cluster.h"

namespace cairn::server {
namespace {

TEST_CASE("the commands of a script count on the node of its client, and each error once") {
  test::TestCluster c;
  for (test::HarnessNode* node : c.nodes) {
    CommandStats stats;
    node->node->data_plane().router().hub().stats = &stats;
    Session& client = c.client(*node);
    const auto run = [&](const std::string& text) { return c.ask(client, {"EVAL", text, "1", "k"}); };
    const auto of = [&](const char* name) -> CommandStats::Entry& { return stats.of(*find_command(name)); };
    run("for i = 1, 3 do redis.call('set', 'k', 'word') end redis.pcall('incr', 'k') redis.pcall('get')");
    CHECK(of("SET").calls.get() == 3);
    CHECK(of("INCR").failed.get() == 1);
    CHECK(of("GET").rejected.get() == 1);
    CHECK(stats.errors.at("ERR") == 2);
    CHECK(run("return redis.call('llen', 'k')").starts_with("-WRONGTYPE"));
    CHECK(of("LLEN").failed.get() == 1);
    CHECK_FALSE(stats.errors.contains("WRONGTYPE"));  // A session counts it with the script's reply.
    node->node->data_plane().router().hub().stats = nullptr;
  }
}

TEST_CASE("CLIENT PAUSE WRITE lets scripts run that declare no writes") {
  test::TestCluster c;
  Session& client = c.client(*c.nodes[0]);
  const std::string reads = "#!lua flags=no-writes\nreturn 1";
  c.ask(client, {"FUNCTION", "LOAD",
                 "#!lua name=l\nserver.register_function{function_name='f', flags={'no-writes'}, "
                 "callback=function() return 2 end}"});
  c.ask(client, {"CLIENT", "PAUSE", "60000", "WRITE"});
  CHECK(c.ask(client, {"EVAL", reads, "0"}) == ":1\r\n");
  CHECK(c.ask(client, {"FCALL", "f", "0"}) == ":2\r\n");
  c.ask(client, {"MULTI"});
  CHECK(c.ask(client, {"EVAL", reads, "0"}) == "+QUEUED\r\n");
  CHECK(c.ask(client, {"EXEC"}) == "*1\r\n:1\r\n");
  CHECK(c.ask(c.client(*c.nodes[0]), {"EVAL", "return 1", "0"}, kSecond).empty());
  c.ask(client, {"CLIENT", "PAUSE", "60000", "ALL"});
  CHECK(c.ask(client, {"EVAL", reads, "0"}, kSecond).empty());
}

TEST_CASE("EVAL evicts only scripts that were never loaded by SCRIPT LOAD") {
  ScriptCache cache;
  const std::string loaded = (*cache.load("return 'loaded'"))->sha;
  const std::string both = (*cache.evaluate("return 'both'"))->sha;
  const std::string evaluated = (*cache.evaluate("return 'evaluated'"))->sha;
  REQUIRE((cache.load("return 'both'") && cache.evaluate("return 'loaded'")));
  for (size_t i = 0; i < ScriptCache::kScriptsMax; ++i) (void)cache.evaluate("return " + std::to_string(i));
  CHECK(cache.find(loaded) != nullptr);
  CHECK(cache.find(both) != nullptr);
  CHECK(cache.find(evaluated) == nullptr);
  CHECK(cache.size() == ScriptCache::kScriptsMax + 2);
}

TEST_CASE("scripts have `server` and os.clock, and a function name with a zero byte is refused") {
  test::TestCluster c;
  Session& client = c.client(*c.nodes[0]);
  CHECK(c.ask(client, {"EVAL", "return server == redis and server.call('ping')", "0"}) == "+PONG\r\n");
  CHECK(c.ask(client, {"EVAL", "local t = os.clock() while os.clock() < t + 1e-4 do end return os.exit", "0"}) ==
        "$-1\r\n");
  CHECK(c.ask(client, {"FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('a\\0b', function() end)"})
            .contains("can only contain letters"));
}

TEST_CASE("a subscription is confirmed after CLIENT REPLY OFF") {
  test::TestCluster c;
  Session& client = c.client(*c.nodes[0]);
  client.on_input(GENERATE("CLIENT REPLY OFF\r\n", "CLIENT REPLY SKIP\r\n"));
  CHECK(c.ask(client, {"SUBSCRIBE", "c"}) == "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n");
}

TEST_CASE("CLIENT KILL MAXAGE closes the connections of that age and more") {
  test::TestCluster c;
  const Session& old = c.client(*c.nodes[0]);
  c.h.run_for(2 * kSecond);
  const Session& young = c.client(*c.nodes[0]);
  Session& client = c.client(*c.nodes[0]);
  CHECK(c.ask(client, {"CLIENT", "KILL", "MAXAGE", "0"}) == "-ERR maxage should be greater than 0\r\n");
  CHECK(c.ask(client, {"CLIENT", "KILL", "MAXAGE", "x"}) == "-ERR maxage is not an integer or out of range\r\n");
  CHECK(c.ask(client, {"CLIENT", "KILL", "MAXAGE", "2"}) == ":2\r\n");  // The harness has one of its own.
  CHECK(old.killed());
  CHECK_FALSE(young.killed());
}

TEST_CASE("an error that a script returns is never taken for a failure of the cluster") {
  test::TestCluster c;
  const std::string body = "redis.call('incr', 'runs') return {err = ARGV[1]}";
  c.ask(c.client(*c.nodes[0]),
        {"FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function(_, ARGV) " + body + " end)"});
  int runs = 0;
  for (test::HarnessNode* node : c.nodes) {
    SessionHub& hub = node->node->data_plane().router().hub();
    hub.settings.close_if_indeterminate = true;
    Session& client = c.client(*node);
    for (const std::string_view error : std::initializer_list<std::string_view>{
             kNobodyTells, kNoAnswer, kReshaped, "-MISCONF full\r\n", "-\x01SLOT 5\r\n", "-\x02-ERR x\r\n"}) {
      const std::string text(error.substr(1, error.size() - 3)), token = std::to_string(runs);
      CHECK(c.ask(client, {"EVAL", "return {err = ARGV[1]}", "0", text}) == error);
      CHECK(c.ask(client, {"EVAL", "error({err = ARGV[1]})", "1", "runs", text}).starts_with("-" + text));
      CHECK(c.ask(client, {"EVAL", body, "1", "runs", text}) == error);
      CHECK(c.ask(client, {"EVAL", body, "3", "runs", "a", "b", text}) == error);
      CHECK(c.ask(client, {"FCALL", "f", "0", text}) == error);
      for (int i = 0; i < 2; ++i) CHECK(c.ask(client, {"CAIRN.ONCE", token, "EVAL", body, "1", "runs", text}) == error);
      CHECK(c.ask(client, {"CAIRN.SETTLE", "runs", token}) == error);
      c.ask(client, {"MULTI"});
      c.ask(client, {"EVAL", body, "1", "runs", text});
      CHECK(c.ask(client, {"EXEC"}) == "*1\r\n" + std::string(error));
      REQUIRE(c.ask(client, {"GET", "runs"}) == test::bulk(std::to_string(runs += 5)));
    }
    CHECK(hub.failures.get() == 0);
  }
}

TEST_CASE("an EXEC whose scripts would exceed a frame if each call carried its text runs through any node") {
  test::TestCluster c;
  const std::string text = "return redis.call('exists', KEYS[1]) + ARGV[1] --" + std::string(1U << 20, 'x');
  const std::string sha = c.ask(c.client(*c.nodes[0]), {"SCRIPT", "LOAD", text}).substr(5, 40);
  for (test::HarnessNode* node : c.nodes) {
    Session& client = c.client(*node);
    c.ask(client, {"MULTI"});
    std::string expected = "*200\r\n";
    for (int i = 0; i < 100; ++i) {
      c.ask(client, {"EVALSHA", sha, "1", "k", std::to_string(i)});
      c.ask(client, {"EVAL", i % 2 == 0 ? "return 7" : "", "0"});
      expected += ":" + std::to_string(i) + (i % 2 == 0 ? "\r\n:7\r\n" : "\r\n$-1\r\n");
    }
    CHECK(c.ask(client, {"EXEC"}) == expected);
  }
}

TEST_CASE("a transaction lists the keys of all ranges, with its own writes") {
  test::TestCluster c;
  Session& client = c.client(*c.nodes[0]);
  c.ask(client, {"SELECT", GENERATE("0", "5")});
  const auto exec = [&](const std::vector<std::vector<std::string>>& commands) {
    c.ask(client, {"MULTI"});
    for (const auto& command : commands) CHECK(c.ask(client, command) == "+QUEUED\r\n");
    return c.ask(client, {"EXEC"});
  };
  CHECK(exec({{"DBSIZE"}, {"RANDOMKEY"}, {"MEMORY", "USAGE", "a"}}) == "*3\r\n:0\r\n$-1\r\n$-1\r\n");
  c.ask(client, {"MSET", "a", "1", "b", "2", "c", "3"});
  const std::string usage = c.ask(client, {"MEMORY", "USAGE", "a"});
  CHECK(exec({{"MEMORY", "USAGE", "a"}}) == "*1\r\n" + usage);
  CHECK(exec({{"DBSIZE"}, {"DEL", "a", "b"}, {"KEYS", "*"}}) == "*3\r\n:3\r\n:2\r\n" + test::request({"c"}));
}

}  // namespace
}  // namespace cairn::server
