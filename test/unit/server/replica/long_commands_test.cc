// Commands on many rows, in whole nodes: they leave the loop, and their bulk rows appear at once or never.
#include <catch2/catch.hpp>

#include "storage/tablet/reads/pinned_rows.h"
#include "storage/tablet/tablet.h"
#include "test/support/row_audit.h"
#include "test/support/test_cluster.h"

namespace cairn::server {
namespace {

struct LargeSet : test::TestCluster {
  static void small_limits(size_t, NodeOptions& options) {
    options.whole = true;
    options.replica.work_here_max = 200;
    options.replica.bulk_piece_bytes = 1000;
  }
  LargeSet() : TestCluster(small_limits) { REQUIRE(ask(first, numbered({"SADD", "set"}, 1000)) == ":1000\r\n"); }

  static std::vector<std::string> numbered(std::vector<std::string> argv, int count) {
    for (int i = 0; i < count; ++i) argv.push_back(std::to_string(i));
    return argv;
  }
  static Replica& replica(test::HarnessNode& node) { return *node.node->replicas().rbegin()->second; }
  static std::string audit(test::HarnessNode& node) {
    test::RowAudit rows;
    replica(node).tablet().pin(std::array{std::string()})->scan({}, [&](std::string_view key, std::string_view value) {
      rows.see(key, value);
      return true;
    });
    return rows.problem();
  }

  test::HarnessNode& leader = leader_of("set");
  Session &first = client(leader), &second = client(leader);
};

TEST_CASE_METHOD(LargeSet, "a long read blocks no write to its key, and answers with the data at its start") {
  h.background_hangs = true;
  first.on_input(test::request({"SINTERCARD", "2", "set", "set"}));
  CHECK(ask(second, {"SET", "set", "gone"}) == "+OK\r\n");
  CHECK(take(first).empty());
  h.background_hangs = false;
  CHECK(receive(first) == ":1000\r\n");
  CHECK(audit(leader).empty());
}

TEST_CASE_METHOD(LargeSet, "a large copy becomes visible atomically or not at all, and leaves no orphaned rows") {
  using Words = std::vector<std::string>;
  const uint64_t before = replica(leader).applied().value;
  first.on_input(test::request(GENERATE(Words{"COPY", "set", "new"}, Words{"SUNIONSTORE", "new", "set"})));
  REQUIRE(h.run_until([&] { return replica(leader).applied().value > before + 10; }));
  REQUIRE(audit(leader) == "nobody owns some rows of new");
  std::string members = ":0\r\n";
  SECTION("others go on meanwhile") {
    CHECK(ask(second, {"SET", "other", "v"}) == "+OK\r\n");
    CHECK(take(first).empty());
    members = ":1000\r\n";
  }
  SECTION("a FLUSHALL comes between") { CHECK(ask(second, {"FLUSHALL"}) == "+OK\r\n"); }
  SECTION("the client is gone") { leader.node->data_plane().router().remove_session(first.id()); }
  SECTION("the next leader begins anew") {
    replica(leader).step(consensus::Transfer{nodes[&leader == nodes[0]]->node->identity().node});
    members = ":1000\r\n";
  }
  h.run_for(5 * kSecond);
  CHECK(ask(second, {"SINTERCARD", "1", "new"}) == members);
  for (test::HarnessNode* node : nodes) CHECK(audit(*node).empty());
}

TEST_CASE_METHOD(LargeSet, "a long transaction sees its own writes") {
  first.on_input("MULTI\r\nSREM set 5\r\nRENAME set new\r\nSADD new x y\r\nSINTERCARD 1 new\r\nEXEC\r\n");
  take(first);
  CHECK(receive(first) == "*4\r\n:1\r\n+OK\r\n:2\r\n:1001\r\n");
  CHECK(audit(leader).empty());
}

TEST_CASE_METHOD(LargeSet, "a script renames a large set in pieces, and reads it under the new name") {
  const uint64_t before = replica(leader).applied().value;
  const std::string script =
      "redis.call('RENAME', 'set', 'next') redis.call('SREM', 'next', 7) redis.call('RENAME', 'next', 'new') "
      "return {#redis.call('SMEMBERS', 'new'), redis.call('SISMEMBER', 'new', 8), redis.call('EXISTS', 'next')}";
  CHECK(ask(first, {"EVAL", script, "0"}) == "*3\r\n:999\r\n:1\r\n:0\r\n");
  CHECK(replica(leader).applied().value > before + 10);
  CHECK(ask(second, {"SINTERCARD", "1", "new"}) == ":999\r\n");
  CHECK(audit(leader).empty());
}

TEST_CASE_METHOD(LargeSet,
                 "a transaction with many short commands runs in the background while other clients are served") {
  std::string commands = "MULTI\r\n";
  for (int i = 0; i < 2000; ++i) commands += test::request({"APPEND", "log", std::string(30, 'x')});
  first.on_input(commands);
  size_t queued = 0;
  REQUIRE(h.run_until([&] { return (queued += take(first).size()) == 5 + 2000 * std::string("+QUEUED\r\n").size(); }));
  h.background_hangs = true;
  first.on_input("EXEC\r\n");
  CHECK(ask(second, {"SET", "other", "v"}) == "+OK\r\n");
  CHECK(take(first).empty());
  h.background_hangs = false;
  CHECK(receive(first).ends_with(":60000\r\n"));
  CHECK(ask(second, {"STRLEN", "log"}) == ":60000\r\n");
}

TEST_CASE_METHOD(LargeSet, "a blocked client that pops many elements is served in the background") {
  first.on_input("BLMPOP 0 2 other list LEFT COUNT 999\r\n");
  CHECK(ask(second, numbered({"RPUSH", "list"}, 1000)) == ":1000\r\n");
  h.background_hangs = true;
  h.run_for(kSecond);
  CHECK(take(first).empty());
  h.background_hangs = false;
  CHECK(receive(first) == "*2\r\n" + test::bulk("list") + test::request(numbered({}, 999)));
  CHECK(ask(second, {"LRANGE", "list", "0", "-1"}) == test::request({"999"}));
}

TEST_CASE_METHOD(LargeSet, "beside large collections, SET reads an SSTable only when it replaces one of them") {
  ask(first, {"SET", "plain", "old"});
  storage::Tablet& tablet = replica(leader).tablet();
  tablet.flush();
  h.run_for(kSecond);
  const uint64_t before = tablet.stats().amplification.runs_probed;
  first.on_input("SET plain new\r\n");
  CHECK(tablet.stats().amplification.runs_probed == before);
  first.on_input("SET set new\r\n");
  CHECK(tablet.stats().amplification.runs_probed > before);
}

TEST_CASE_METHOD(LargeSet, "many fields expire in steps, with or without a command that asks") {
  REQUIRE(ask(first, numbered({"HSETEX", "hash", "PX", "33", "FIELDS", "3000"}, 6000)) == ":1\r\n");
  SECTION("with") {
    ask(first, {"HSET", "hash", "stays", "v"});
    h.machine.clock.advance(33 * kMillisecond);
    CHECK(ask(first, {"HLEN", "hash"}) == ":1\r\n");
  }
  SECTION("without") {
    h.run_for(5 * kSecond);
    CHECK(ask(first, {"DBSIZE"}) == ":1\r\n");
  }
  CHECK(audit(leader).empty());
}

}  // namespace

}  // namespace cairn::server
