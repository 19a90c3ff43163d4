// Scripts in whole nodes. test/process/commands/run_random_scripts.py compares their results with Redis.
#include <catch2/catch.hpp>

#include "server/replica/waiting/key_queues.h"
#include "test/support/test_cluster.h"

namespace cairn::server {
namespace {

const std::string kLibrary = "#!lua name=lib\nredis.register_function('answer', function() return ";

TEST_CASE_METHOD(test::TestCluster, "a script without keys runs where its first key is, or across ranges") {
  for (test::HarnessNode* node : nodes) {
    Session& session = client(*node);
    for (const std::string key : {"a", "b", "c", "d"}) {
      ask(session, {"DEL", key});
      CHECK(ask(session, {"EVAL", "return redis.call('INCR', ARGV[1])", "0", key}) == ":1\r\n");
      CHECK(ask(session, {"GET", key}) == "$1\r\n1\r\n");
    }
    CHECK(ask(session, {"EVAL", "redis.call('INCR', 'a') redis.pcall('INCR', 'b')", "0"}) == "$-1\r\n");
    CHECK(ask(session, {"MGET", "a", "b"}) == "*2\r\n$1\r\n2\r\n$1\r\n2\r\n");
    CHECK(ask(session, {"EVAL", "return #redis.call('KEYS', '[a-d]')", "0"}) == ":4\r\n");
  }
}

TEST_CASE_METHOD(test::TestCluster,
                 "a connection's later commands wait for its long script, which may use undeclared keys") {
  Session& session = client(leader_of("k"));
  session.on_input(
      test::request({"EVAL", "for i = 1, 1e6 do end return redis.call('APPEND', '{k}hidden', 'a')", "1", "k"}) +
      test::request({"APPEND", "{k}hidden", "b"}) + test::request({"GET", "{k}hidden"}));
  h.run_for(kSecond);
  CHECK(take(session) == ":1\r\n:2\r\n$2\r\nab\r\n");
}

TEST_CASE_METHOD(test::TestCluster, "every node knows a loaded script, also in a transaction, until it is flushed") {
  Session &one = client(*nodes[0]), &other = client(*nodes[1]);
  const std::string sha = ask(one, {"SCRIPT", "LOAD", "return 7"}).substr(5, 40);
  CHECK(ask(other, {"EVALSHA", sha, "0"}) == ":7\r\n");
  other.on_input("MULTI\r\nEVALSHA " + sha + " 0\r\nEVALSHA unknown 0\r\nINCR k\r\n");
  take(other);
  CHECK(ask(other, {"EXEC"}) == "*3\r\n:7\r\n-NOSCRIPT No matching script. Please use EVAL.\r\n:1\r\n");
  ask(one, {"SCRIPT", "FLUSH"});
  CHECK(ask(other, {"EVALSHA", sha, "0"}).starts_with("-NOSCRIPT"));
}

TEST_CASE_METHOD(test::TestCluster, "no node runs a function that was replaced, not even one that is cut off") {
  Session &one = client(*nodes[0]), &other = client(*nodes[2]);
  REQUIRE(ask(one, {"FUNCTION", "LOAD", kLibrary + "1 end)"}) == "$3\r\nlib\r\n");
  CHECK(ask(other, {"FCALL", "answer", "0"}) == ":1\r\n");
  for (const test::HarnessNode* node : nodes) {
    h.cut.emplace(node->options.addresses.peer, nodes[2]->options.addresses.peer);
    h.cut.emplace(nodes[2]->options.addresses.peer, node->options.addresses.peer);
  }
  REQUIRE(ask(one, {"FUNCTION", "LOAD", "REPLACE", kLibrary + "2 end)"}) == "$3\r\nlib\r\n");
  CHECK(ask(other, {"FUNCTION", "LIST"}).starts_with("-CLUSTERDOWN"));
  h.cut.clear();
  CHECK(ask(other, {"FCALL", "answer", "0"}) == ":2\r\n");
}

TEST_CASE_METHOD(test::TestCluster, "libraries that are loaded at the same time are all there") {
  std::vector<Session*> sessions;
  for (test::HarnessNode* node : nodes) {
    const std::string name = "f" + std::to_string(sessions.size());
    sessions.emplace_back(&client(*node))
        ->on_input(test::request(
            {"FUNCTION", "LOAD", "#!lua name=" + name + "\nredis.register_function('" + name + "', function() end)"}));
  }
  h.run_for(kSecond);
  for (Session* session : sessions) CHECK(take(*session).starts_with("$2"));
  CHECK(ask(*sessions[0], {"FUNCTION", "STATS"}).ends_with("functions_count\r\n:3\r\n"));
}

TEST_CASE("a command that claims more keys queues after earlier commands and before later ones") {
  KeyQueues queues(2);
  const auto add = [&](uint64_t id, std::vector<std::string_view> argv) {
    queues.add(id, {find_command(argv[0]), argv, {}, 2, {}});
  };
  add(1, {"GET", "early"});
  add(2, {"GET", "own"});
  add(3, {"GET", "late"});
  add(4, {"MGET", "many", "x", "y"});
  std::vector<uint64_t> overtaken, next;
  CHECK(queues.claim_additional_keys(2, {"free", "late", "many", "own"}, overtaken));
  CHECK(overtaken == std::vector<uint64_t>{3, 4});
  CHECK_FALSE(queues.claim_additional_keys(2, {"early"}, overtaken));
  CHECK_FALSE((queues.is_first_in_all_queues(2) || queues.is_first_in_all_queues(3) ||
               queues.is_first_in_all_queues(4) || queues.is_key_free("free")));
  queues.remove_and_collect_unblocked(1, next);
  queues.remove_and_collect_unblocked(2, next);
  CHECK(next == std::vector<uint64_t>{2, 3, 4});
  CHECK(queues.is_key_free("free"));
}

}  // namespace
}  // namespace cairn::server
