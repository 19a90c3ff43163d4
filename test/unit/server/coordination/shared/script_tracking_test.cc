// CLIENT TRACKING covers the keys that a script reads without declaring them.
#include <catch2/catch.hpp>

#include "test/support/quiet_range.h"

namespace cairn::server {
namespace {

struct CachedScript : test::QuietRange {
  CachedScript() : QuietRange([](size_t /*node*/, NodeOptions& options) { options.balance = false; }) {}

  Session& caching(test::HarnessNode& node, const Words& options = {}) {
    Session& session = client(node);
    Words tracking{"CLIENT", "TRACKING", "ON"};
    tracking.insert(tracking.end(), options.begin(), options.end());
    ask(session, {"HELLO", "3"});
    ask(session, tracking);
    heard(session);
    return session;
  }
  std::string heard(Session& session) {
    h.run_for(200 * kMillisecond);
    return take(session);
  }
  void write(const std::string& key) { REQUIRE(last_reply(writer, {{"SET", key, "1"}}) == "+OK\r\n"); }
  static Words reading(const std::string& key, const std::string& before = "") {
    return {"EVAL_RO", before + " return redis.call('EXISTS', ARGV[1])", "1", "{a}", key};
  }
  static std::string invalidation(const std::string& key) {
    return ">2\r\n$10\r\ninvalidate\r\n" + test::request({key});
  }

  Session& writer = client(*nodes[0]);
};

TEST_CASE_METHOD(CachedScript, "a key that a script has read is invalidated once, wherever the script has run") {
  const std::string key = GENERATE("{a}value", "b");
  const std::string work = GENERATE("", "for i = 1, 4e5 do end");
  CAPTURE(key, work);
  write(key);
  for (test::HarnessNode* node : nodes) {
    Session& cache = caching(*node);
    for (const Commands& commands : {Commands{reading(key, work)}, Commands{{"MULTI"}, reading(key, work), {"EXEC"}}}) {
      REQUIRE_THAT(last_reply(cache, commands), Catch::EndsWith(":1\r\n"));
      CHECK(heard(cache).empty());
      write(key);
      CHECK(heard(cache) == invalidation(key));
      write(key);
      CHECK(heard(cache).empty());
    }
  }
}

TEST_CASE_METHOD(CachedScript, "with OPTIN, only the reads of a script behind CLIENT CACHING are tracked") {
  Session& cache = caching(*nodes[1], {"OPTIN"});
  last_reply(cache, {reading("{a}1"), {"CLIENT", "CACHING", "YES"}, reading("{a}2"), reading("{a}3")});
  for (const char* key : {"{a}1", "{a}2", "{a}3"}) write(key);
  CHECK(heard(cache) == invalidation("{a}2"));
}

TEST_CASE("a change that is heard of before a script's report invalidates the key that the script has read") {
  CachedScript c;
  Session& cache = c.caching(*c.nodes[1]);
  ClientTracking& tracking = c.nodes[1]->node->data_plane().router().hub().listeners.tracking;
  c.last_reply(cache, {{"GET", "other"}});
  ScriptReads reads{tracking.track_script(cache.id(), 0).value()};
  c.write("changed");
  REQUIRE(c.heard(cache).empty());
  for (const char* key : {"changed", "unchanged"}) reads.add(key);
  tracking.track_script_reads(reads);
  CHECK(c.heard(cache) == c.invalidation("changed"));
}

TEST_CASE_METHOD(CachedScript, "the result of a script that reads too many keys to report is invalidated at once") {
  Session& cache = caching(*nodes[1]);
  send(cache, {reading("{a}", "for i = 1, 100 do redis.call('EXISTS', '{a}' .. i .. string.rep('x', 50000)) end")});
  CHECK(heard(cache) == ":0\r\n>2\r\n$10\r\ninvalidate\r\n_\r\n");
}

}  // namespace
}  // namespace cairn::server
